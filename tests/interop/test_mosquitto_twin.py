#!/usr/bin/env python3
"""A Mosquitto broker and an Avocet node with the same configuration file, the
same passwords and the same rights give the same answers.

Each row is a sentence and a script (twin.py explains them); it is run in MQTT
3.1.1 and in 5.0 ("{v}" is the version), unless it names a version. The rows
of a table are run in their order, against one pair of brokers.
"""
import re
import shutil
import subprocess
import tempfile
import threading
import unittest

import twin_files
from twin import MOSQUITTO, Broker, Script

ROOT = {"user": "root", "password": "toor"}

# Rows whose answers differ, and why that is meant. A row that is listed here
# and does not differ fails as well.
ONE_FILTER = "a bad filter is refused in SUBACK, with 0x80 or 0x8F; it does " \
    "not end a connection whose other filters are good"
SHARE_NAME = "MQTT 5.0 requires a group without wildcards and a filter " \
    "[MQTT-4.8.2-1, MQTT-4.8.2-2]; Mosquitto takes them for ordinary filters"
TOPIC_NAME = "MQTT 5.0 has a code for this, 0x90 topic name invalid"
BAD_LOGIN = "0x04 bad user name or password, 0x86 in 5.0; Mosquitto says " \
    "not authorized (0x05, 0x87) to all"
DENIED_WILL = "a will that may not be published is refused at CONNECT, where " \
    "its client learns of it; Mosquitto drops it when it is due"
CLIENT_ID = "0x85 client identifier not valid instead of 0x80 unspecified"
DIFFERENCES = {
    **dict.fromkeys([
        "a wrong password is refused",
        "an empty password is refused",
        "no password is refused",
        "a password that another user has is refused",
        "a password that begins right is refused",
        "an unknown user is refused",
        "an empty user name is refused",
        "an empty user name and password are refused",
        "names are told apart by case",
        "a hash of the older kind refuses a wrong password",
        "a line of the file that is a comment is no user",
        "MQTT 3.1 clients are refused by password",
        "a refused client's will is not published",
        "a refused client does not end the one with its id",
        "a stranger's empty client id is refused",
        "the first listener does not know the second's",
        "the second listener does not know the first's",
        "the second listener refuses a wrong password all the same",
        "the same name is another user at the other listener",
    ], BAD_LOGIN),
    "nobody comes in without files":
        "a listener that only this machine reaches lets strangers in, unless "
        "allow_anonymous, a file or a plugin says otherwise",
    "a session that another user goes on with is read with that one's rights":
        "a session belongs to its user, unless session_owner is any",
    "a denied will is not published": DENIED_WILL,
    "a denied will that is retained is not kept": DENIED_WILL,
    "a stranger's will is judged like its messages": DENIED_WILL,
    "an id with a slash is more than one level":
        "what stands for %c is one level of the topic: an id with a slash "
        "fits no pattern, so none can slip past one that denies",
    "$SYS is not written by who may do all":
        "topics below $SYS are nobody's: 0x90 topic name invalid",
    "a CONNECT above the largest size is refused":
        "CONNECT has a limit of its own, which does not depend on "
        "max_packet_size",
    "a filter with a hash in the middle is refused": ONE_FILTER,
    "a filter with a hash inside a level is refused": ONE_FILTER,
    "a filter with a plus inside a level is refused": ONE_FILTER,
    "an empty filter is refused": ONE_FILTER,
    "unsubscribing a bad filter is refused": ONE_FILTER,
    "a shared subscription without a filter is answered alike": SHARE_NAME,
    "a shared subscription with an empty filter is answered alike": SHARE_NAME,
    "a shared subscription with an empty group is answered alike": SHARE_NAME,
    "a shared subscription with a wildcard for its group is answered alike":
        SHARE_NAME,
    "a publish to a shared subscription's name is answered alike": TOPIC_NAME,
    "a publish to a filter with a hash ends the connection": TOPIC_NAME,
    "a publish to a filter with a plus ends the connection": TOPIC_NAME,
    "a topic of 202 levels is answered alike": TOPIC_NAME,
    "a will to a wildcard is refused": TOPIC_NAME,
    "a will to an empty topic is refused": TOPIC_NAME,
    "a subscription at QoS 3 is refused":
        "0x82 protocol error instead of 0x81 malformed packet",
    "an unknown protocol version is refused":
        "0x84 unsupported protocol version, as MQTT 5.0 says [MQTT-3.1.2-2]",
    "an empty client id is refused": CLIENT_ID,
    "an empty client id with a session to keep is refused": CLIENT_ID,
    "an empty client id is not taken at the first listener": CLIENT_ID,
    "a second connection with the same id ends the first":
        "the first is told 0x8E session taken over [MQTT-3.1.4-3]",
    "a message that matches twice is answered alike":
        "one message at the highest QoS in 5.0, too [MQTT-3.3.4-2]",
}


def mosquitto_version():
    usage = subprocess.run([MOSQUITTO, "-h"], capture_output=True, text=True, timeout=30).stdout
    return tuple(map(int, re.search(r"version (\d+)\.(\d+)\.(\d+)", usage).groups()))


# Debian 12 has Mosquitto 2.0.11, and Debian 13 has 2.0.21.
if mosquitto_version() > (2, 0, 11):
    del DIFFERENCES["a second connection with the same id ends the first"]
    DIFFERENCES.update(dict.fromkeys([
        "a keep alive above the limit is overridden",
        "no keep alive is overridden",
    ], "an MQTT 3.x client above max_keepalive is accepted; Mosquitto refuses it"))
    DIFFERENCES["a publish to an empty topic ends the connection"] = \
        "0x82 protocol error instead of 0x81 malformed packet"

LOGIN_CONF = """
set_tcp_nodelay true
listener {port} 127.0.0.1
allow_anonymous false
password_file {files}/passwords
"""

RIGHTS_CONF = """
set_tcp_nodelay true
listener {port} 127.0.0.1
allow_anonymous true
password_file {files}/passwords
acl_file {files}/acl
sys_interval 1
"""

LISTENERS_CONF = """
per_listener_settings true
set_tcp_nodelay true
listener {port} 127.0.0.1
allow_anonymous false
allow_zero_length_clientid false
password_file {files}/passwords1
acl_file {files}/acl1
listener {port2} 127.0.0.1
allow_anonymous true
password_file {files}/passwords2
acl_file {files}/acl2
max_qos 1
"""

LIMITS_CONF = """
set_tcp_nodelay true
listener {port} 127.0.0.1
allow_anonymous true
allow_zero_length_clientid false
max_keepalive 60
retain_available false
max_qos 1
max_packet_size 500
"""

ROOM_CONF = """
set_tcp_nodelay true
listener {port} 127.0.0.1
listener {port2} 127.0.0.1
max_connections 3
allow_anonymous true
"""

OPEN_CONF = """
set_tcp_nodelay true
listener {port} 127.0.0.1
allow_anonymous true
acl_file {files}/acl
"""

SHUT_CONF = """
set_tcp_nodelay true
listener {port} 127.0.0.1
"""

PROTOCOL_CONF = """
set_tcp_nodelay true
listener {port} 127.0.0.1
allow_anonymous true
"""

LOGIN = [
    ("the right password is let in",
     "connect c user=alice password=wonder"),
    ("a wrong password is refused",
     "connect c user=alice password=wrong"),
    ("an empty password is refused",
     "connect c user=alice password="),
    ("no password is refused",
     "connect c user=alice"),
    ("a password that another user has is refused",
     "connect c user=alice password=builder"),
    ("a password that begins right is refused",
     "connect c user=alice password=wonderland"),
    ("an unknown user is refused",
     "connect c user=nobody password=wonder"),
    ("an empty user name is refused",
     "connect c user= password=wonder"),
    ("an empty user name and password are refused",
     "connect c user= password="),
    ("names are told apart by case",
     "connect c user=Alice password=wonder"),
    ("nobody comes in without a name",
     "connect c"),
    ("a password alone does not help",
     "connect c password=wonder"),
    ("a hash of the older kind is understood",
     "connect c user=bob password=builder"),
    ("a hash of the older kind refuses a wrong password",
     "connect c user=bob password=wonder"),
    ("a password with blanks and colons is understood",
     "connect c user=carol 'password=two: words '"),
    ("a password with letters beyond ASCII is understood",
     "connect c user=dora password=größe"),
    ("a name with letters beyond ASCII is understood",
     "connect c user=zoë password=zoo"),
    ("a user whose hash was made with more rounds is let in",
     "connect c user=slow password=rounds"),
    ("a line of the file that is a comment is no user",
     "connect c 'user=# comment' password=x"),
    ("MQTT 3.1 clients are let in by password",
     "connect c v=3 user=alice password=wonder"),
    ("MQTT 3.1 clients are refused by password",
     "connect c v=3 user=alice password=wrong"),
    ("a refused client's will is not published",
     "connect s id=watcher user=root password=toor; sub s refused/# 0; "
     "connect c user=alice password=wrong will=refused/will:0; got s"),
    ("a refused client does not end the one with its id",
     "connect a id=same user=alice password=wonder; connect b id=same "
     "user=alice password=wrong; sub a some/t 0; pub a some/t 0; got a"),
    ("an empty client id is given one",
     "connect c id= user=alice password=wonder"),
    ("a stranger's empty client id is refused",
     "connect c id= user=alice password=wrong"),
]

RIGHTS = [
    ("strangers read what is open",
     "connect s; sub s open/# 1; connect p user=root password=toor; pub p "
     "open/a 1 hello; got s"),
    ("strangers do not read the rest",
     "connect s; sub s closed/# 1; connect p user=root password=toor; pub p "
     "closed/a 1 hello; got s"),
    ("strangers may subscribe to all and get what is open",
     "connect s; sub s # 1; connect p user=root password=toor; pub p open/a "
     "1 yes; pub p closed/a 1 no; got s"),
    ("a denied topic inside an open filter is not read",
     "connect s; sub s open/# 0; connect p user=root password=toor; pub p "
     "open/secret 1 no; pub p open/other 1 yes; got s"),
    ("strangers write where they may",
     "connect s user=root password=toor; sub s box/in 1; connect p; pub p "
     "box/in 1 hello; got s"),
    ("strangers do not write where they may only read",
     "connect s user=root password=toor; sub s open/# 1; connect p; pub p "
     "open/a 1 no; got s"),
    ("strangers do not read where they may only write",
     "connect s; sub s box/in 1; connect p user=root password=toor; pub p "
     "box/in 1 no; got s"),
    ("an allowed publish at QoS 0 arrives",
     "connect s user=root password=toor; sub s alice/# 2; connect p "
     "user=alice password=wonder; pub p alice/a 0; got s"),
    ("an allowed publish at QoS 1 arrives",
     "connect s user=root password=toor; sub s alice/# 2; connect p "
     "user=alice password=wonder; pub p alice/a 1; got s"),
    ("an allowed publish at QoS 2 arrives",
     "connect s user=root password=toor; sub s alice/# 2; connect p "
     "user=alice password=wonder; pub p alice/a 2; got s"),
    ("a denied publish at QoS 0 does not arrive",
     "connect s user=root password=toor; sub s bob/# 2; connect p "
     "user=alice password=wonder; pub p bob/a 0; got s"),
    ("a denied publish at QoS 1 does not arrive",
     "connect s user=root password=toor; sub s bob/# 2; connect p "
     "user=alice password=wonder; pub p bob/a 1; got s"),
    ("a denied publish at QoS 2 does not arrive",
     "connect s user=root password=toor; sub s bob/# 2; connect p "
     "user=alice password=wonder; pub p bob/a 2; got s"),
    ("a denied publish to nobody's topic is answered alike",
     "connect p user=alice password=wonder; pub p nobody/hears 1; pub p "
     "nobody/hears 2; pub p alice/unheard 1"),
    ("MQTT 3.1 publishes are judged alike",
     "connect s v=3 user=root password=toor; sub s +/m 1; connect p v=3 "
     "user=alice password=wonder; pub p alice/m 1 yes; pub p bob/m 1 no; "
     "got s"),
    ("a denied publish does not end the connection",
     "connect p user=alice password=wonder; pub p bob/a 1; pub p bob/a 2; "
     "pub p bob/a 0; sub p alice/# 1; pub p alice/still 1 here; got p"),
    ("deny goes before readwrite",
     "connect s user=root password=toor; sub s alice/private/# 1; connect p "
     "user=alice password=wonder; pub p alice/private/x 1 no; got s"),
    ("deny hides from the user whose filter is wider",
     "connect s user=alice password=wonder; sub s alice/# 1; connect p "
     "user=root password=toor; pub p alice/private/x 1 no; pub p "
     "alice/public/x 1 yes; got s"),
    ("deny with a plus denies that level only",
     "connect p user=alice password=wonder; pub p alice/no/plus 1; pub p "
     "alice/no/plus/more 1"),
    ("a user does not have the rights of strangers",
     "connect s user=alice password=wonder; sub s open/# 1; connect p "
     "user=root password=toor; pub p open/a 1 no; got s"),
    ("a user that the ACL file does not know has patterns only",
     "connect c id=dora1 user=dora password=größe; pub c anything 1; pub c "
     "dev/dora1/x 1; pub c open/a 1; pub c box/in 1"),
    ("a plus in an entry matches one level",
     "connect s user=alice password=wonder; sub s news/# 1; connect p "
     "user=root password=toor; pub p news/a 1 yes; pub p news/a/b 1 no; pub "
     "p news 1 no; got s"),
    ("an entry with a hash matches its parent level",
     "connect p user=alice password=wonder; pub p alice 1; pub p alice/ 1; "
     "pub p alicex 1"),
    ("an entry without a word is readwrite",
     "connect s user=bob password=builder; sub s bob/all/# 1; pub s "
     "bob/all/x 1 mine; got s"),
    ("an entry with blanks in its topic is understood",
     "connect s user=root password=toor; sub s # 1; connect p user=bob "
     "password=builder; pub p 'bob/two words' 1 yes; pub p bob/two 1 no; "
     "got s"),
    ("rights that stand in two sections of a user add up",
     "connect p user=bob password=builder; pub p bob/later 1; pub p "
     "bob/all/x 1"),
    ("write alone does not allow to read",
     "connect s user=bob password=builder; sub s bob/writeonly 1; pub s "
     "bob/writeonly 1 x; got s"),
    ("read alone does not allow to write",
     "connect s user=bob password=builder; sub s bob/readonly 1; pub s "
     "bob/readonly 1 x; got s"),
    ("a topic that begins with a slash is another topic",
     "connect p user=alice password=wonder; pub p /alice/a 1; pub p "
     "alice//a 1"),
    ("a subscription to what may not be read is answered alike",
     "connect s user=alice password=wonder; sub s bob/secret 0; sub s bob/# "
     "1; sub s + 2; sub s # 2"),
    ("a subscription to a denied topic is answered alike",
     "connect s user=alice password=wonder; sub s alice/private/x 1"),
    ("a subscription through a plus filters what may not be read",
     "connect s user=alice password=wonder; sub s +/mixed 1; connect p "
     "user=root password=toor; pub p alice/mixed 1 yes; pub p bob/mixed 1 "
     "no; got s"),
    ("unsubscribing needs no right",
     "connect s user=alice password=wonder; sub s bob/secret 0; unsub s "
     "bob/secret"),
    ("%c lets a client to its own topics",
     "connect c id=dev1 user=dora password=größe; sub c dev/dev1/# 1; pub c "
     "dev/dev1/x 1 mine; got c"),
    ("%c keeps a client from another's topics",
     "connect s id=dev2 user=root password=toor; sub s dev/dev2/# 1; "
     "connect c id=dev3 user=dora password=größe; pub c dev/dev2/x 1 no; "
     "got s"),
    ("%c holds for strangers too",
     "connect c id=dev4; sub c dev/dev4/# 1; pub c dev/dev4/x 1 mine; pub c "
     "dev/dev5/x 1; got c"),
    ("%u lets a user to its own topics",
     "connect c user=dora password=größe; pub c user/dora/outbox 1; pub c "
     "user/dora/inbox 1; pub c user/alice/outbox 1"),
    ("%u reads its own inbox only",
     "connect c user=dora password=größe; sub c user/+/inbox 1; connect p "
     "user=root password=toor; pub p user/dora/inbox 1 yes; pub p "
     "user/alice/inbox 1 no; got c"),
    ("%u gives strangers nothing",
     "connect c id=anon1; pub c user//outbox 1; pub c user/anon1/outbox 1; "
     "pub c user/%u/outbox 1"),
    ("both in one pattern are both filled in",
     "connect c id=both1 user=dora password=größe; pub c pair/dora/both1 1; "
     "pub c pair/both1/dora 1; pub c pair/alice/both1 1"),
    ("a pattern that denies is obeyed",
     "connect c id=dev6 user=dora password=größe; pub c dev/dev6/locked 1; "
     "pub c dev/dev6/open 1"),
    ("a pattern's word in the middle of a level is not filled in",
     "connect c id=mid1 user=dora password=größe; pub c mid/x-mid1 1; pub c "
     "mid/x-%c 1"),
    ("an id with a plus gets nothing from patterns",
     "connect c id=de+v user=dora password=größe; pub c dev/dev1/x 1; pub c "
     "user/dora/outbox 1; pub c mid/x-de 1"),
    ("an id that is a plus reads nobody's topics",
     "connect c id=+ user=dora password=größe; sub c dev/# 1; connect p "
     "user=root password=toor; pub p dev/dev9/x 1 no; quiet c"),
    ("an id that is a hash reads nobody's topics",
     "connect c id=# user=dora password=größe; sub c dev/# 1; sub c # 1; "
     "connect p user=root password=toor; pub p dev/dev9/x 1 no; quiet c"),
    ("an id with a hash still has its user's rights",
     "connect c id=a#b user=alice password=wonder; sub c alice/# 1; pub c "
     "alice/hash 1 x; quiet c"),
    ("an id with a slash is more than one level",
     "connect c id=a/b user=dora password=größe; pub c dev/a/b/x 1; pub c "
     "dev/a/x 1"),
    ("a name with a plus gets nothing from patterns",
     "connect c id=plus1 user=pl+us password=sum; sub c dev/plus1/x 1; pub c "
     "dev/plus1/x 1; quiet c"),
    ("an empty id is filled in with the one that was given",
     "connect c id= user=dora password=größe; pub c dev//x 1"),
    ("an allowed will is published",
     "connect s user=root password=toor; sub s alice/will 1; connect c "
     "user=alice password=wonder will=alice/will:1; kill c; wait 0.8; got s"),
    ("a denied will is not published",
     "connect s user=root password=toor; sub s bob/will 1; connect c "
     "user=alice password=wonder will=bob/will:1; kill c; wait 0.8; got s"),
    ("a denied will that is retained is not kept",
     "connect c user=alice password=wonder will=bob/willr:1:retain; kill c; "
     "wait 0.8; connect s user=root password=toor; sub s bob/willr 1; got s"),
    ("a stranger's will is judged like its messages",
     "connect s user=root password=toor; sub s +/w 1; sub s box/in 1; "
     "connect c will=open/w:0; kill c; connect d will=box/in:0; kill d; "
     "wait 0.8; got s"),
    ("an allowed retained message is kept",
     "connect p user=alice password=wonder; pub p alice/keep 1 kept retain; "
     "connect s user=root password=toor; sub s alice/keep 1; got s; clear "
     "alice/keep"),
    ("a denied retained message is not kept",
     "connect p user=alice password=wonder; pub p bob/keep 1 no retain; pub "
     "p bob/keep 2 no retain; pub p bob/keep 0 no retain; connect s "
     "user=root password=toor; sub s bob/keep 1; got s"),
    ("a retained message is not sent to who may not read it",
     "connect p user=root password=toor; pub p closed/keep 1 kept retain; "
     "pub p open/keep 1 kept retain; connect s; sub s closed/keep 1; sub s "
     "open/keep 1; got s; clear closed/keep; clear open/keep"),
    ("a retained message behind a wildcard is filtered",
     "connect p user=root password=toor; pub p alice/private/keep 1 no "
     "retain; pub p alice/public/keep 1 yes retain; connect s user=alice "
     "password=wonder; sub s alice/+/keep 1; got s; clear "
     "alice/private/keep; clear alice/public/keep"),
    ("who may not write cannot clear a retained message",
     "connect p user=root password=toor; pub p bob/clear 1 kept retain; "
     "connect c user=alice password=wonder; pub c bob/clear 1 '' retain; "
     "connect s user=root password=toor; sub s bob/clear 1; got s; clear "
     "bob/clear"),
    ("who may write clears a retained message",
     "connect p user=root password=toor; pub p alice/clear 1 kept retain; "
     "connect c user=alice password=wonder; pub c alice/clear 1 '' retain; "
     "connect s user=root password=toor; sub s alice/clear 1; got s"),
    ("a queue keeps only what its owner may read",
     "connect s id=queue{v} user=alice password=wonder keep expiry=60; sub "
     "s alice/# 1; bye s; connect p user=root password=toor; pub p alice/q "
     "1 yes; pub p alice/private/q 1 no; connect s id=queue{v} user=alice "
     "password=wonder keep expiry=60; got s"),
    ("a session that another user goes on with is read with that one's "
     "rights",
     "connect s id=other{v} user=alice password=wonder keep expiry=60; sub "
     "s alice/# 1; bye s; connect p user=root password=toor; pub p alice/q "
     "1 x; connect s id=other{v} user=dora password=größe keep expiry=60; "
     "got s; connect s id=other{v} user=alice password=wonder"),
    ("$SYS is not written by who may do all",
     "connect p user=root password=toor; pub p $SYS/broker/version 1 no; "
     "pub p $SYS/mine 1 no; pub p $SYS/mine 2 no"),
    ("$SYS is read by who may",
     "connect s user=root password=toor; sub s $SYS/broker/version 0; got s"),
    ("$SYS is not read by who may not",
     "connect s user=alice password=wonder; sub s $SYS/broker/version 0; "
     "got s"),
    ("a hash does not take $SYS in",
     "connect s user=carol 'password=two: words '; sub s # 0; wait 1.1; got "
     "s; sub s $SYS/broker/version 0; got s"),
    ("strangers do not read $SYS",
     "connect s; sub s $SYS/broker/version 0; got s"),
    ("other topics that begin with a dollar follow the file",
     "connect s user=alice password=wonder; sub s $other/# 1; pub s "
     "$other/alice 1 x; got s; connect p user=root password=toor; pub p "
     "$other/alice 1 y; got s"),
    # Last, because its queue outlives the client and then matches later messages.
    ("a shared subscription obeys the same rights",
     "connect s user=alice password=wonder; sub s $share/g/alice/# 1; connect "
     "p user=root password=toor; pub p alice/shared 1 yes; pub p "
     "alice/private/x 0 no; got s"),
]

LISTENERS = [
    ("the first listener knows its own users",
     "connect c user=alice password=wonder"),
    ("the first listener does not know the second's",
     "connect c user=bob password=builder"),
    ("the second listener knows its own users",
     "connect c port=2 user=bob password=builder"),
    ("the second listener does not know the first's",
     "connect c port=2 user=alice password=wonder"),
    ("the first listener lets no stranger in",
     "connect c"),
    ("the second listener lets strangers in",
     "connect c port=2"),
    ("the second listener refuses a wrong password all the same",
     "connect c port=2 user=bob password=wrong"),
    ("a user's rights are those of its listener",
     "connect s user=root password=toor; sub s +/t 1; connect p user=alice "
     "password=wonder; pub p one/t 1 yes; pub p two/t 1 no; connect q "
     "port=2 user=bob password=builder; pub q two/t 1 yes; pub q one/t 1 "
     "no; got s"),
    ("the second listener's file has no strangers' section for the first",
     "connect s user=root password=toor; sub s +/s 1; connect q port=2; pub "
     "q free/s 1 yes; pub q one/s 1 no; got s"),
    ("a message crosses listeners and is judged where it is read",
     "connect s port=2 user=bob password=builder; sub s # 1; connect p "
     "user=root password=toor; pub p one/x 1 no; pub p two/x 1 yes; quiet s"),
    ("the same name is another user at the other listener",
     "connect c user=both password=first; pub c one/b 1; pub c two/b 1; "
     "connect d port=2 user=both password=first; connect e port=2 user=both "
     "password=second; pub e one/b 1; pub e two/b 1"),
    ("the second listener grants a lower QoS",
     "connect s user=root password=toor; sub s free/# 2; connect c port=2; "
     "pub c free/a 0; pub c free/a 1; got s"),
    ("the second listener does not take a higher QoS",
     "connect c port=2; pub c free/a 2"),
    ("the second listener grants subscriptions at QoS 2",
     "connect c port=2; sub c free/# 2"),
    ("an empty client id is not taken at the first listener",
     "connect c id= user=alice password=wonder"),
    ("an empty client id is taken at the second listener",
     "connect c port=2 id="),
]

LIMITS = [
    ("a keep alive above the limit is overridden",
     "connect c keepalive=120"),
    ("a keep alive below the limit is kept",
     "connect c keepalive=20"),
    ("no keep alive is overridden",
     "connect c keepalive=0"),
    ("an empty client id is refused",
     "connect c id="),
    ("an empty client id with a session to keep is refused",
     "connect c id= keep"),
    ("a retained message is refused where there are none",
     "connect c; pub c a/r 0 x retain"),
    ("a retained message at QoS 1 is refused where there are none",
     "connect c; pub c a/r 1 x retain"),
    ("a retained will is refused where there are none",
     "connect c will=a/w:0:retain"),
    ("a retained message is not kept where there are none",
     "connect c; pub c a/k 1 x retain; connect s; sub s a/k 1; got s"),
    ("a publish above the highest QoS is refused",
     "connect c; pub c a/q 2"),
    ("a publish at the highest QoS is taken",
     "connect c; sub c a/q1 2; pub c a/q1 1; got c"),
    ("a will above the highest QoS is refused",
     "connect c will=a/w:2"),
    ("a packet above the largest size is refused",
     "connect c; pub c a/big 1 {x600}"),
    ("a packet below the largest size is taken",
     "connect c; pub c a/big 1 {x400}"),
    ("a CONNECT above the largest size is refused",
     "connect c user={x600}"),
]

ROOM = [
    # Mosquitto 2.0.11 counts a connection that ends down twice: this is first.
    ("a connection beyond the limit is refused",
     "connect a port=2 v=4; connect b port=2 v=4; connect c port=2 v=4; "
     "connect d port=2 v=4"),
    ("a connection that ended makes room",
     "wait 0.1; connect a port=2; connect b port=2; connect c port=2; bye a; "
     "wait 0.3; connect d port=2; pub d free/x 1"),
    ("the limit of one listener leaves the other alone",
     "wait 0.1; connect a port=2; connect b port=2; connect c port=2; connect "
     "d"),
]

OPEN = [
    ("any name comes in where no password is asked for",
     "connect c user=alice password=whatever; connect d user=stranger; "
     "connect e"),
    ("a name alone has the rights of its section",
     "connect s user=root; sub s alice/# 1; connect p user=alice; pub p "
     "alice/a 1 yes; pub p bob/a 1 no; got s"),
    ("a password without a name is answered alike",
     "connect c password=x"),
]

SHUT = [
    ("nobody comes in without files",
     "connect c; connect d user=alice password=wonder; connect e "
     "user=alice; connect f user= password="),
]

PROTOCOL = [
    ("a publish to an empty topic ends the connection",
     "connect c; pub c '' 0"),
    ("a publish to a filter with a hash ends the connection",
     "connect c; pub c a/# 1"),
    ("a publish to a filter with a plus ends the connection",
     "connect c; pub c a/+ 1"),
    ("a filter with a hash in the middle is refused",
     "connect c; sub c a/#/b 0"),
    ("a filter with a hash inside a level is refused",
     "connect c; sub c a/b# 0"),
    ("a filter with a plus inside a level is refused",
     "connect c; sub c a/b+ 0"),
    ("an empty filter is refused",
     "connect c; sub c '' 0"),
    ("a filter of slashes alone is taken",
     "connect c; sub c / 0; sub c // 0; pub c / 0 x; pub c // 0 y; got c"),
    ("unsubscribing a bad filter is refused",
     "connect c; unsub c a/#/b"),
    ("unsubscribing what was not subscribed is said to MQTT 5",
     "connect c; unsub c never/seen"),
    ("a subscription at QoS 3 is refused",
     "connect c; sub c a 3"),
    ("a publish at QoS 3 is refused",
     "connect c; pub c a 3"),
    ("a will to a wildcard is refused",
     "connect c will=a/#:0"),
    ("a will to an empty topic is refused",
     "connect c will=:0"),
    ("a shared subscription without a filter is answered alike",
     "connect c; sub c $share/g 0"),
    ("a shared subscription with an empty filter is answered alike",
     "connect c; sub c $share/g/ 0"),
    ("a shared subscription with an empty group is answered alike",
     "connect c; sub c $share//t 0"),
    ("a shared subscription with a wildcard for its group is answered alike",
     "connect c; sub c $share/+/t 0"),
    ("a publish to a shared subscription's name is answered alike",
     "connect c; pub c $share/g/t 1"),
    ("an empty client id with a clean session is given one",
     "connect c id="),
    ("an empty client id with a session to keep is answered alike",
     "connect c id= keep"),
    ("an unknown protocol version is refused",
     "connect c v=6"),
    ("MQTT 3.1 with an empty client id is refused",
     "connect c v=3 id="),
    ("a second connection with the same id ends the first",
     "connect a id=twin; connect b id=twin; wait 0.1; sub a x 0; sub b x 0"),
    ("a persistent session is present again",
     "connect c id=again{v} keep expiry=60; sub c again 1; bye c; connect c "
     "id=again{v} keep expiry=60; pub c again 1; got c"),
    ("a clean session is not present again",
     "connect c id=clean; sub c clean 1; bye c; connect c id=clean; pub c "
     "clean 1; got c"),
    ("MQTT 5 without an expiry has a session that ends",
     "connect c v=5 id=ends keep; bye c; wait 0.1; connect c v=5 id=ends "
     "keep"),
    ("a message that matches twice is answered alike",
     "connect c; sub c twice/# 1; sub c twice/+ 2; pub c twice/x 2; got c"),
    ("subscribing again sends the retained message again",
     "connect c; pub c re/t 1 kept retain; sub c re/t 1; sub c re/t 0; got "
     "c; pub c re/t 1 '' retain"),
    ("a granted QoS lowers the message's",
     "connect c; sub c low 0; pub c low 2; got c"),
    ("a subscription does not raise the message's QoS",
     "connect c; sub c high 2; pub c high 0; got c"),
    ("wildcards do not match topics with a dollar",
     "connect c; sub c # 0; connect d; sub d +/d 0; pub c $d/d 0 no; pub c "
     "d/d 0 yes; got c; got d"),
    ("a hash matches the parent level",
     "connect c; sub c par/# 0; pub c par 0; pub c par/a 0; pub c parx 0; "
     "got c"),
    ("a plus matches an empty level",
     "connect c; sub c em/+ 0; pub c em/ 0; pub c em 0; got c"),
    ("a will is sent when the connection breaks",
     "connect s; sub s w/# 2; connect c will=w/a:2; kill c; wait 0.8; got s"),
    ("a will is not sent after DISCONNECT",
     "connect s; sub s w2/# 2; connect c will=w2/a:2; bye c; wait 0.3; got "
     "s"),
    ("a will is sent when its client is taken over",
     "connect s; sub s w3/# 2; connect c id=over will=w3/a:1; connect d "
     "id=over; wait 0.8; got s"),
    ("a topic of 128 levels is taken",
     "connect c; pub c {long_topic} 1"),
    ("a topic of 202 levels is answered alike",
     "connect c; pub c {longer_topic} 1"),
]


class Twins:
    """Two brokers, and what both say to a script."""
    conf = rows = root = None

    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="avocet-twin-")
        cls.brokers = []
        try:
            twin_files.write(cls.dir)
            for kind in ("mosquitto", "avocet"):
                cls.brokers.append(Broker(kind, cls.dir, cls.dir, cls.conf))
            for broker in cls.brokers:
                broker.wait()
        except BaseException:
            cls.tearDownClass()
            raise

    @classmethod
    def tearDownClass(cls):
        for broker in cls.brokers:
            broker.stop()
        shutil.rmtree(cls.dir)

    def answers(self, script, version):
        """What each of the two says, at the same time."""
        said = {}

        def ask(broker):
            try:
                said[broker.kind] = Script(broker, version,
                                           self.root).run(script)
            except Exception as e:
                said[broker.kind] = "%s: %s" % (type(e).__name__, e)

        threads = [threading.Thread(target=ask, args=(broker,))
                   for broker in self.brokers]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return said["mosquitto"], said["avocet"]

    def check(self, sentence, script):
        versions = (4,) if re.search(r" v=\d", script) else (4, 5)
        differ = []
        for version in versions:
            mosquitto, avocet = self.answers(script.format_map(
                {"v": version, "long_topic": "/".join("l" * 128),
                 "longer_topic": "/".join("l" * 202), "x400": "x" * 400,
                 "x600": "x" * 600}), version)
            for word in ("silence", "no marker", "Error"):
                self.assertNotIn(word, mosquitto)
            if mosquitto != avocet:
                differ.append("MQTT %d: %s\n  mosquitto: %s\n  avocet:    %s"
                              % (version, script, mosquitto, avocet))
        for broker in self.brokers:
            self.assertIsNone(broker.process.poll(), broker.kind + " ended")
        if sentence in DIFFERENCES:
            self.assertTrue(differ, "no difference any more: take the row out"
                            " of DIFFERENCES")
        else:
            self.assertFalse(differ, "\n" + "\n".join(differ))


def tests_of(name, rows, conf, root):
    """A class with one test for each row, in order."""
    body = {"conf": conf, "root": root}
    for i, (sentence, script) in enumerate(rows):
        def test(self, sentence=sentence, script=script):
            self.check(sentence, script)
        words = re.sub(r"\W+", "_", sentence).strip("_").lower()
        body["test_%02d_%s" % (i, words)] = test
    return type(name, (Twins, unittest.TestCase), body)


LoginTest = tests_of("LoginTest", LOGIN, LOGIN_CONF, ROOT)
RightsTest = tests_of("RightsTest", RIGHTS, RIGHTS_CONF, ROOT)
ListenersTest = tests_of("ListenersTest", LISTENERS, LISTENERS_CONF, ROOT)
LimitsTest = tests_of("LimitsTest", LIMITS, LIMITS_CONF, {})
RoomTest = tests_of("RoomTest", ROOM, ROOM_CONF, {})
OpenTest = tests_of("OpenTest", OPEN, OPEN_CONF, ROOT)
ShutTest = tests_of("ShutTest", SHUT, SHUT_CONF, {})
ProtocolTest = tests_of("ProtocolTest", PROTOCOL, PROTOCOL_CONF, {})


class TableTest(unittest.TestCase):
    def test_every_difference_belongs_to_a_row(self):
        rows = (LOGIN + RIGHTS + LISTENERS + LIMITS + ROOM + OPEN + SHUT
                + PROTOCOL)
        sentences = [sentence for sentence, _ in rows]
        self.assertEqual(len(sentences), len(set(sentences)))
        self.assertEqual(set(DIFFERENCES) - set(sentences), set())


if __name__ == "__main__":
    unittest.main(verbosity=2)
