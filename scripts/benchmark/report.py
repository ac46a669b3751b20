"""The results of a run, as a Markdown table and as a chart."""
import statistics
import subprocess
from pathlib import Path

from benchmark.workloads import Row

COLOURS = ("#0072b2", "#e69f00", "#999999", "#009e73", "#cc79a7", "#d55e00", "#56b4e9", "#000000",
           "#f0e442")


def rounded(rate: float) -> str:
    """Three significant digits."""
    return f"{float(f'{rate:.3g}'):,.10g}"


def baseline_of(system: str) -> str | None:
    """The name that another build has in the same configuration."""
    has_one = system in ("Gabion", "Gabion-TLS", "Gabion-apart")
    return system.replace("Gabion", "baseline") if has_one else None


def markdown(columns: list[str], rows: list[list[str]]) -> str:
    """A table. Each row has a workload, a unit and a figure for each column."""
    lines = [["workload", "unit", *columns], ["---", "---"] + ["--:"] * len(columns), *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines)


class Results:
    def __init__(self, systems: list[str]) -> None:
        self.systems = systems
        self.units: dict[str, str] = {}
        self.rates: dict[tuple[str, str], list[float]] = {}
        self.means: dict[str, set[str]] = {}  # the rows of each

    def add(self, system: str, row: Row) -> None:
        self.units[row.name] = row.unit
        self.rates.setdefault((row.name, system), []).append(row.rate)
        if row.mean:
            self.means.setdefault(row.mean, set()).add(row.name)

    def median(self, name: str, system: str) -> float:
        return statistics.median(self.rates[name, system])

    def cell(self, name: str, system: str) -> str:
        rates = self.rates.get((name, system))
        if rates is None:
            return "–"
        spread = f" ({rounded(min(rates))}–{rounded(max(rates))})" if len(rates) > 1 else ""
        return rounded(self.median(name, system)) + spread

    def mean_row(self, mean: str) -> list[str]:
        """How many times as fast as each system the first one is."""
        names = self.means[mean]
        means = [statistics.geometric_mean(self.median(name, system) for name in names)
                 for system in self.systems]
        return [f"{mean}: geometric mean of {len(names)} rows", f"{self.systems[0]} as a ratio",
                *(f"{means[0] / other:.2f}" for other in means)]

    def ratio_cell(self, name: str, system: str, baseline: str) -> str:
        """The median and the range of the ratios within each round."""
        rounds = zip(self.rates[name, system], self.rates[name, baseline], strict=True)
        ratios = [rate / other for rate, other in rounds if other > 0]
        if not ratios:
            return "–"
        return f"{statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f})"

    def table(self) -> str:
        """The median of the rounds, and their range."""
        pairs = [(system, baseline) for system in self.systems
                 if (baseline := baseline_of(system)) is not None and baseline in self.systems]
        rows = [[name, unit, *(self.cell(name, system) for system in self.systems),
                 *(self.ratio_cell(name, *pair) for pair in pairs)]
                for name, unit in self.units.items()]
        rows += [self.mean_row(mean) + ["–"] * len(pairs) for mean in self.means]
        return markdown([*self.systems, *(" / ".join(pair) for pair in pairs)], rows)

    def write_chart(self, path: Path) -> None:
        """An SVG bar chart of the median rates. Each row is scaled to its fastest system."""
        units = {name: unit for name, unit in self.units.items() if unit.endswith("/s")}
        script = [
            f"set terminal svg size 760,{70 + 17 * len(units) * (len(self.systems) + 1)} "
            "font 'sans-serif,12' background 'white' noenhanced",
            "unset border; unset xtics; set ytics scale 0 nomirror; set xrange [0:1.2]",
            f"set yrange [{len(units) - 0.5}:-0.5]; set style fill solid noborder",
            "set key above left Left reverse samplen 1",
            "set title 'Longer is faster. Each row is scaled to its fastest system.'",
        ]
        height = 1 / (len(self.systems) + 1)
        plots = []
        for i, system in enumerate(self.systems):
            script.append(f"$bars{i} << END")
            for j, (name, unit) in enumerate(units.items()):
                measured = [other for other in self.systems if (name, other) in self.rates]
                if system not in measured:
                    continue
                rate = self.median(name, system)
                length = rate / max(self.median(name, other) for other in measured)
                script.append(f'{length} {j + (i + 1) * height - 0.5} "{rounded(rate)} {unit}"')
            script.append("END")
            plots += [
                f"$bars{i} using ($1/2):2:($1/2):({height * 0.45}) with boxxyerror "
                f"linecolor '{COLOURS[i]}' title '{system}'",
                f"$bars{i} using 1:2:3 with labels left offset 0.4,0 font ',10' notitle",
            ]
        labels = ", ".join(f'"{name}" {j}' for j, name in enumerate(units))
        script += [f"set ytics ({labels})", "plot " + ", ".join(plots)]
        svg = subprocess.run(["gnuplot"], input="\n".join(script), text=True, check=True,
                             stdout=subprocess.PIPE).stdout
        path.write_text(svg)
