"""Schemathesis hooks: real names for path parameters, and only the test's own addresses."""
import json
import os
import random
import urllib.parse

import schemathesis

SETUP = json.loads(os.environ["AVOCET_SAMPLES"])
RANDOM = random.Random(SETUP["seed"])


@schemathesis.hook
def before_call(context, case, kwargs):
    for name in case.path_parameters or ():
        if name in SETUP["values"] and RANDOM.random() < 0.8:
            case.path_parameters[name] = urllib.parse.quote(SETUP["values"][name], safe="")
    if not isinstance(case.body, dict):
        return
    # The node connects to, or listens on, what these fields say.
    if case.path.startswith("/sinks/"):
        common = {name: case.body[name] for name in SETUP["sink_fields"] if name in case.body}
        case.body = {**common, "type": "http", "url": SETUP["url"]}
    for name in case.body.keys() & {"address", "bind"}:
        case.body[name] = SETUP["address"]


@schemathesis.hook
def after_call(context, case, response):
    if response.status_code < 300:
        with open("succeeded", "a") as file:
            print(case.method, case.path, file=file)
