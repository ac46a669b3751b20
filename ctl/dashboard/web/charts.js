// Time series charts, drawn by dygraphs.
import { element, time } from "./format.js";

const COLORS = ["#2f7fd8", "#1aa58b", "#a463d6", "#d9822b"];

// The library's own legend sets inline styles, which the content security policy forbids.
if (window.Dygraph) Dygraph.PLUGINS = Dygraph.PLUGINS.filter((p) => p !== Dygraph.Plugins.Legend);

export class Chart {
  // `card` has the elements .legend and .chart. `series` maps the name of each line to its column
  // in the rows. `options` are for dygraphs.
  constructor(card, series, format, options = {}) {
    this.legend = card.querySelector(".legend");
    this.area = card.querySelector(".chart");
    this.series = series;
    this.format = format;
    this.options = options;
    this.rows = [];
  }

  // Show the rows, whose first column is the time in seconds. `options` are for dygraphs.
  draw(rows, options = {}) {
    const columns = Object.values(this.series);
    this.rows = rows.map((row) => [new Date(row[0] * 1000), ...columns.map((i) => row[i])]);
    if (this.pointedRow === undefined) this.showValues();
    if (!window.Dygraph || this.rows.length < 2) {
      this.graph?.destroy();
      this.graph = undefined;
      this.area.replaceChildren(
        element("p", "empty", window.Dygraph ? "Collecting data…" : "This build has no charts."));
    } else if (this.graph) {
      this.graph.updateOptions({ file: this.rows, ...options });
    } else {
      this.graph = new Dygraph(this.area, this.rows, { ...this.initialOptions(), ...options });
    }
  }

  initialOptions() {
    const point = (row) => {
      this.pointedRow = row;
      this.showValues();
    };
    return {
      labels: ["time", ...Object.keys(this.series)],
      colors: COLORS,
      strokeWidth: 1.6,
      fillAlpha: 0.12,
      includeZero: true,
      interactionModel: {},
      gridLineColor: "rgba(128, 140, 155, 0.35)",
      axisLineColor: "rgba(128, 140, 155, 0.35)",
      axisLabelFontSize: 11,
      axes: {
        x: { drawGrid: false, pixelsPerLabel: 60 },
        y: { axisLabelWidth: 68, axisLabelFormatter: (y) => (y > 0 ? this.format(y) : ""), pixelsPerLabel: 24 },
      },
      highlightCallback: (event, x, points, row) => point(row),
      unhighlightCallback: () => point(undefined),
      ...this.options,
    };
  }

  // The legend has the values under the pointer, or else the newest ones.
  showValues() {
    const row = this.rows[this.pointedRow] ?? this.rows.at(-1) ?? [];
    const entries = Object.keys(this.series).map((name, i) => {
      const swatch = element("i");
      const value = row[i + 1] == null ? "–" : this.format(row[i + 1]);
      swatch.style.background = COLORS[i];
      return element("span", "", swatch, `${name} `, element("b", "", value));
    });
    if (this.pointedRow !== undefined && row[0]) entries.push(element("span", "", time(row[0] / 1000)));
    this.legend.replaceChildren(...entries);
  }
}
