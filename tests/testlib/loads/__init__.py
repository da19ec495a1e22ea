"""Generated loads. "Generated loads" in tests/system/README.md explains them."""
