"""Checks the accessibility of the open page with axe-core, which it installs from npm."""
import functools
import pathlib
import subprocess

HERE = pathlib.Path(__file__).resolve().parent

# A colour that is in transition has no meaningful contrast.
RUN = """
const done = arguments[0];
document.getAnimations().forEach((animation) => animation.finish());
axe.run({resultTypes: ["violations"], preload: false}).then(
  ({violations}) => done(violations.flatMap(({id, nodes}) =>
    nodes.map((node) => `${id}: ${node.html.slice(0, 120)}: ${node.failureSummary}`))),
  (error) => done([String(error)]));
"""


@functools.cache
def source():
    subprocess.run(["npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund",
                    "--no-update-notifier", "--loglevel=error"], cwd=HERE, check=True, timeout=300)
    return (HERE / "node_modules/axe-core/axe.min.js").read_text()


def violations(browser):
    """Of all default rules: WCAG 2.1 A and AA, and axe's best practices."""
    if not browser.run("return 'axe' in window"):
        browser.driver.set_script_timeout(120)
        browser.run(source())
    return browser.driver.execute_async_script(RUN)
