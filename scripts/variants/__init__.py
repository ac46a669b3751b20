"""Run the simulation on changed copies of the product: see docs/simulation.md."""
