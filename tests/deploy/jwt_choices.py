"""Configurations, and whether each has chosen how the jwt plugin checks subject and audience.
The package and the chart must stop an upgrade for the same ones."""
SUBJECT, AUDIENCE = "plugin_opt_claim sub %u\n", "plugin_opt_claim aud mqtt\n"
JWT = "plugin jwt\nplugin_opt_key RS256 /key.pem\n"

CASES = [
    ("", True),
    ("#plugin jwt\nplugin http\n", True),
    (JWT, False),
    (JWT + SUBJECT, False),
    (JWT + AUDIENCE, False),
    (JWT + SUBJECT + AUDIENCE, True),
    (JWT + "#" + SUBJECT + AUDIENCE, False),
    (JWT + "plugin_opt_claim sub %c\nplugin_opt_claim rate 5%%u\n" + AUDIENCE, False),
    (JWT + "auth_opt_claim email %u@example.com\nplugin_opt_check_audience true\n", True),
    (JWT + "plugin_opt_check_subject false\nplugin_opt_check_audience false\n", True),
    (JWT + SUBJECT + AUDIENCE + JWT, False),
    (JWT + AUDIENCE + "plugin http\n" + SUBJECT, False),
    ("auth_plugin /usr/lib/avocet/jwt.so\n", False),
    ("plugin_load tokens jwt\n" + SUBJECT, False),
]
