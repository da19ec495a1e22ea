"""Helpers that several suites use. They import only each other and the modules in tests/system."""
