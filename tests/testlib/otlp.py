"""Decodes requests as strictly as the JSON encoding of OTLP/HTTP defines them."""
import json
import re

# The fields of the message Span that the sink may use, and their JSON forms.
SPAN = {"traceId": "(?!0+$)[0-9a-f]{32}", "spanId": "(?!0+$)[0-9a-f]{16}",
        "parentSpanId": "(?!0+$)[0-9a-f]{16}", "name": ".+", "kind": int, "flags": int,
        "startTimeUnixNano": "[0-9]{19}", "endTimeUnixNano": "[0-9]{19}", "attributes": list,
        "status": dict}


def attributes_of(holder):
    found = {}
    for attribute in holder["attributes"]:
        (kind, value), = attribute["value"].items()
        assert isinstance(value, str) and attribute["key"] not in found, attribute
        found[attribute["key"]] = {"stringValue": str, "intValue": int}[kind](value)
    return found


def spans_of(request, service_name="avocet"):
    assert request.headers["Content-Type"] == "application/json"
    resource, = json.loads(request.body)["resourceSpans"]
    assert attributes_of(resource["resource"]) == {"service.name": service_name}
    scope, = resource["scopeSpans"]
    for span in scope["spans"]:
        assert set(SPAN) - set(span) <= {"parentSpanId", "status"}, span
        for name, value in span.items():
            form = SPAN[name]
            assert re.fullmatch(form, value) if isinstance(form, str) else type(value) is form, span
        assert span["startTimeUnixNano"] <= span["endTimeUnixNano"], span
    return scope["spans"]
