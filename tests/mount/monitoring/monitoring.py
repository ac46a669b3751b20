#!/usr/bin/env python3
"""Check the queries of the alert rules and of the Grafana dashboard against real metrics.

monitoring.py FOLDER SERIES-FILE    FOLDER is packaging/monitoring; the file is from metrics.py
"""
import collections
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

# Prometheus adds these to the series of each target.
TARGET_LABELS = {"job", "instance", "cluster"}
# The dashboard must show these figures of `gabion status`.
SHOWN = {"gabion_cluster_health", "gabion_cluster_durability_nines",
         "gabion_class_available_bytes", "gabion_class_losable_nodes"}
SELECTOR = re.compile(r"\b(gabion_\w+)(?:\{([^}]*)\})?")
MATCHER = re.compile(r'(\w+)(=~|=)"([^"]*)"')
GROUPING = re.compile(r"\b(?:by|without) \(([^)]*)\)")
TEMPLATE = re.compile(r"\{\{(\w+)\}\}|\$labels\.(\w+)")


def read_series(path):
    """For each metric name, the values of each of its labels."""
    series = {}
    for name, labels in SELECTOR.findall(Path(path).read_text()):
        values = series.setdefault(name, collections.defaultdict(set))
        for label, _, value in MATCHER.findall(labels):
            values[label].add(value)
    return series


def check_matchers(name, matchers, values):
    for label, _, pattern in MATCHER.findall(matchers):
        if label in TARGET_LABELS:
            continue
        assert label in values, f"{name} has no label {label}"
        if label != "error":  # the test causes no I/O error
            missing = set(pattern.split("|")) - values[label]
            assert not missing, f"{name} has no {label} {missing}"


def check_query(text, series):
    """`text` is a query together with the templates that show its result."""
    labels = set(TARGET_LABELS)
    for name, matchers in SELECTOR.findall(text):
        assert name in series, f"no program exports {name}"
        check_matchers(name, matchers, series[name])
        labels |= set(series[name])
    used = {label for group in GROUPING.findall(text) for label in group.split(", ")}
    used |= {"".join(match) for match in TEMPLATE.findall(text)}
    assert used <= labels, f"unknown labels {used - labels} in: {text}"


def check_syntax(queries):
    """promtool parses queries only as part of rules, and YAML includes JSON."""
    rules = [{"record": f"query:{i}", "expr": query.replace("$__rate_interval", "1m")}
             for i, query in enumerate(queries)]
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        json.dump({"groups": [{"name": "grafana", "rules": rules}]}, file)
        file.flush()
        subprocess.run(["promtool", "check", "rules", file.name], check=True)


def main():
    folder, series = Path(sys.argv[1]), read_series(sys.argv[2])
    alerts = (folder / "alerts.yml").read_text().replace(":holds", "").split("- alert: ")[1:]
    dashboard = json.loads((folder / "grafana.json").read_text())
    targets = [target for panel in dashboard["panels"] for target in panel.get("targets", [])]
    assert alerts and targets
    shown = {name for target in targets for name, _ in SELECTOR.findall(target["expr"])}
    assert SHOWN <= shown, f"the dashboard lacks {SHOWN - shown}"
    for alert in alerts:
        check_query(alert, series)
    for target in targets:
        check_query(f"{target['expr']} {target.get('legendFormat', '')}", series)
    for variable in dashboard["templating"]["list"]:
        check_query(variable["query"], series)
    check_syntax(target["expr"] for target in targets)


main()
