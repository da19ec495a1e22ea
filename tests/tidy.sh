#!/usr/bin/env bash
# Rules of the tree that no compiler checks: who may include whom, banned
# calls, headers that compile alone, file sizes.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1
bad=0

complain() {
    [ -n "$2" ] || return 0
    printf '%s\n%s\n\n' "$1" "$2"
    bad=$((bad + 1))
}

# What is in the tree, or about to be.
files() { git ls-files --cached --others --exclude-standard -- "$@"; }

# room may include only these (its own folder is always allowed)
includes() {
    local room=$1 allowed=$2
    complain "$room may include only: $allowed" "$(grep -HnE '^#include ".*\.h"' "$room"/*.[ch] 2>/dev/null |
        grep -vE "#include \"($room|$allowed)/[a-z_0-9]+\.h\"")"
}
includes base/os base/os
includes base base/os
includes base/tls base
includes base/net base
includes base/dial "base/(net|tls)|base"
includes base/report base
includes base/sched base
includes base/time base
includes base/io base
includes storage "base/os|base"
common="cluster/common|base/os|base/time|base/tls|base"
includes cluster/common "$common"
includes cluster/raft "$common"
includes cluster/net "base/(dial|net|sched)|$common"
includes cluster/core "cluster/raft|$common"
includes cluster/log "cluster/core|storage|$common"
includes cluster/snapshot "cluster/(core|net)|storage|$common"
includes cluster "cluster/[a-z]+|storage|$common"
includes cluster/offline "base/net|cluster(/(core|log|net|raft))?|storage|$common"
includes plugins/api base
includes plugins/host "plugins/api|base/sched|base"
includes plugins/kit "base/net|plugins/api|base"
for plugin in passwd acl psk subscribe http jwt rewrite webhook; do
    includes "plugins/$plugin" "plugins/kit|plugins/api|base/io|base"
done
includes plugins/libpq "plugins/kit|base"
includes plugins/postgresql "plugins/(libpq|passwd|kit|api)|base/sched|base"
includes plugins/sinks base
for destination in common http postgresql kafka; do
    includes "plugins/sinks/$destination" "plugins/sinks(/common)?|plugins/(libpq|kit)|base/net|base"
done
includes plugins/sinks/otlp "plugins/sinks(/(common|http))?|base"
includes plugins/database "plugins/passwd|plugins/kit|plugins/api|base"
mqtt="broker/mqtt|base/io|base/report|base/time|base"
includes broker/mqtt base
includes broker/calendar base
includes broker/filter "$mqtt"
includes broker/limits "$mqtt"
includes broker/state/ground/store "storage|$mqtt"
includes broker/state/ground/groups "broker/state/ground/store|$mqtt"
includes broker/state/ground/ended "broker/state/ground|broker/state/ground/store|$mqtt"
# The layers of the state machine, from the bottom.
lower="broker/state/ground/(ended|groups|store)|broker/(calendar|filter)|storage|$mqtt"
for layer in history ground quota model stalls timeouts routing commands backlog machine salvage; do
    includes "broker/state/$layer" "$lower"
    lower="broker/state/$layer|$lower"
done
includes broker/state/model/bridges "broker/state/model|$mqtt"
state="state/[a-z]+"
includes broker/route "broker/filter|base/tls|$mqtt"
includes broker/mesh "base/dial|broker/route|base/tls|$mqtt"
includes broker/session/containers "$mqtt"
session="broker/(session/containers|calendar|mesh|route|$state|limits)|$mqtt"
includes broker/session "$session"
includes broker/session/core "broker/session|$session"
includes broker/session/pacing "broker/session(/core)?|$session"
session="broker/session/pacing|$session"
includes broker/session/flow "broker/session(/core)?|$session"
includes broker/session/control "broker/session(/flow|/core)?|$session"
includes broker/session/publish "broker/session(/control|/flow|/core)?|$session"
includes broker/session/dispatch "broker/session(/[a-z]+)?|$session"
includes broker/trace "broker/session|$mqtt"
includes broker/transport "broker/limits|base/tls|$mqtt"
includes broker/net "broker/(transport|trace|session|mesh|route|limits)|base/(sched|tls)|$mqtt"
includes broker/config "base/net|broker/(net|route)|cluster/common|base/tls|plugins/api|$mqtt"
includes broker/auth "base/net|broker/(config|session|$state)|plugins/(host|api)|$mqtt"
includes broker/replica/policies "broker/(config|$state)|$mqtt"
includes broker/replica/crash "broker/$state|$mqtt"
includes broker/replica "broker/(replica/(crash|policies)|auth|config|route|$state(/ended|/groups|/store)?|limits|filter)|cluster(/common|/offline)?|plugins/(api|database)|storage|base/tls|$mqtt"
includes broker/replica/bridges "broker/(replica|$state)|plugins/api|$mqtt"
includes broker/sinks "broker/(replica|config|route|$state(/groups)?)|plugins/sinks(/common)?|$mqtt"
includes broker/bridge "base/net|plugins/(kit|api)|$mqtt"
includes broker "broker/[a-z]+|broker/replica/policies|cluster(/common)?|storage|base/tls|base/report|base"
below="(broker|cluster|plugins|storage|base)[a-z/]*"
includes admin/json base
includes admin/import "admin/json|$below"
includes admin/avocetctl "admin/json|$below"
includes admin/avocetctl/import "admin/(avocetctl|import|json)|$below"
for folder in cluster deploy history sinks streams tenants traces; do
    includes admin/avocetctl/$folder "admin/(avocetctl(/import)?|json)|$below"
done
includes admin/avocetctl/definitions "admin/(avocetctl(/import|/tenants)?|json)|$below"
includes admin/avocetctl/cli "admin/avocetctl(/[a-z]+)?|admin/json|$below"
includes admin/http/walk "base"
includes admin/http/validate "admin/json|$below"
core="admin/http/(core|validate|walk)|admin/json|$below"
includes admin/http/core "$core"
includes admin/http/dispatch "$core"
core="admin/http/dispatch|$core"
includes admin/http/auth "$core"
includes admin/http/messages "$core"
includes admin/http/access "admin/http/auth|$core"
includes admin/http/assets "admin/http/auth|$core"
includes admin/http/calls "admin/http/messages|$core"
includes admin/http/clients "admin/http/messages|$core"
includes admin/http/sinks "$core"
includes admin/http/bridges "$core"
includes admin/http/streams "admin/http/messages|$core"
includes admin/http/tenants "admin/http/messages|$core"
includes admin/http/monitoring/findings "admin/json|base"
includes admin/http/monitoring/checks "admin/http/(messages|monitoring/findings|tenants)|$core"
includes admin/http/monitoring "admin/http/(bridges|messages|monitoring/[a-z]+|sinks|streams|tenants)|$core"
includes admin/http/archive "admin/http/(auth|monitoring)|$core"
includes admin/http/operations "admin/http/(assets|monitoring(/checks)?)|$core"
includes admin/http/v4 "admin/http/access|$core"
includes admin/http "admin/http/[a-z0-9]+|$core"
includes admin/avocetd "admin/(http|json)|base/os|$below"

# The include graph of the product: a line "folder included-folder" for each edge.
product=({admin,base,broker,cluster,plugins,storage}/'*.[ch]')
folder_edges() {
    git grep --untracked -oE '^ *# *include *"[^"]*/' -- "${product[@]}" |
        sed -E 's|/[^/]*: *# *include *"| |; s|/$||' | sort -u
}
# A relative path would hide an edge from the graph.
complain "includes that do not give the path from the top of the tree" \
    "$(folder_edges | grep -vE ' (admin|base|broker|cluster|plugins|storage)(/[a-z_0-9]+)*$')"
complain "include cycles between folders" \
    "$(folder_edges | tsort 2>&1 >/dev/null | sed 's/^tsort: //; s/^-: .*/cycle:/')"

# A suite imports its own modules, tests/system and tests/testlib. These pairs are the exceptions:
# older helpers, and the scenarios that tests/stacks runs with further clients.
suite_pairs='(abuse|mix) conformance|chaos bench|stacks (clients|shop)'
suite_imports() {
    local file suite module
    git grep --untracked -IoP '^ *(from|import) \K\w+' -- tests ':!*.'{go,java,js,md,ts} |
        while IFS=: read -r file module; do
            suite=${file#tests/}
            suite=${suite%%/*}
            [[ ! -d tests/$module || -e tests/$suite/$module.py || $module == @("$suite"|testlib) ]] ||
                echo "$file: $suite $module"
        done
}
complain "imports between suites; move the helper to tests/testlib" "$(
    suite_imports | grep -vE ": ($suite_pairs)\$"
    git grep --untracked -lE 'sys\.path.*("\.\."|tests|parent)' -- tests ':!tests/tidy.sh' |
        grep -vxFf tests/lint/exempt.txt
)"

# What authors of plugins get stands alone.
complain "avocet_plugin.h includes nothing of ours, the example only that" \
    "$(grep -nE '^#include "' plugins/api/avocet_plugin.h plugins/example/* | grep -v '#include "avocet_plugin.h"')"
complain "plugins are called by broker/auth only" \
    "$(grep -rnE '#include "plugins/(host/(host|load)|api/shipped|acl/|psk/)' --include='*.[ch]' base broker cluster storage admin | grep -v '^broker/auth/')"

complain "lmdb.h is for storage/ only" \
    "$(grep -rln '#include <lmdb.h>' --include='*.[ch]' base broker cluster plugins admin)"
complain "libraft's private fields are for cluster/raft/libraft.h only" \
    "$(grep -n -e '->raft\.' cluster/raft/*.c)"
complain "raft.h is for cluster/raft/ only" \
    "$(grep -rln '#include <raft.h>' --include='*.[ch]' base broker storage plugins admin cluster | grep -v '^cluster/raft/')"
complain "only job_move() may change a job's state" \
    "$(git grep --untracked -nE -e '\b(e|entry|job|next|of|first)->(deferred|offered|parked|handed) *[|&+-]?= ' \
        -e '->state = GROUP_ENTRY_' -- broker/state broker/replica broker/sinks admin/http ':!*/life_cycle.c')"
complain "the table of a job's moves differs from the architecture page" "$(tests/lint/job_moves.py)"
# No node serves below SERVING_LEVEL, so only apply and the readers of stored data can meet those levels.
old_levels() {
    awk '$1 == "#define" && $3 ~ /^[0-9]+U$/ {
        if ($2 == "SERVING_LEVEL") serving = $3 + 0; else if ($3 + 0 <= serving) print $2
    }' cluster/common/levels.h broker/mqtt/levels.h
}
level_readers=(broker/state broker/mqtt/{levels.h,'share*.c'} cluster/common/levels.h cluster/log/writer.c
    cluster/core/{entry.h,identity.c,lead.c,lineage.h,roster.c})
complain "levels up to SERVING_LEVEL are for apply and the readers of stored data only" "$(
    git grep --untracked -nwFf <(old_levels) -- "${product[@]}" "${level_readers[@]/#/:!}"
    git grep --untracked -nE '(machine_level\(.*\)|(status\.|host->|h->|roster\.)level) *[<>=]=? *[1-9]' \
        -- "${product[@]}" ':!broker/state'
)"
complain "banned calls" \
    "$(grep -rnE '\b(strcpy|strcat|sprintf|strtok|atoi|atol|gets|system)\(' --include='*.[ch]' base broker cluster storage plugins admin)"
complain "locks are for base, broker/limits, broker/expiry.c, broker/log_topic.c, secret_file.c and a bridge's port only" \
    "$(grep -rn 'pthread_mutex\|pthread_cond\|pthread_rwlock' --include='*.[ch]' base broker cluster storage plugins admin | grep -vE '^(base/|broker/(limits/|bridge/pair)|broker/(expiry|log_topic|sinks/secret_file)\.c)')"
complain "files over 800 lines" \
    "$(files '*.c' '*.h' '*.py' | xargs wc -l | awk '$1 > 800 && $2 != "total"')"
# Tests, with their folder; options; counters; constants.
names() {
    git grep --untracked -oE '^ *def test_\w+|^Test\(\w+, \w+' -- tests |
        sed -E 's#^tests/(.*/)?[^/]*:( *def test_|Test\(\w+, )#\1#; s#^abuse/##'
    sed -nE 's/^    \{"(\w+)".*/\1/p' broker/config/options.c
    sed -nE 's/^    X\(\w+, "([^"]+)".*/\1/p' base/counter.h
    git grep --untracked -hoE '^#define [A-Z]\w+' -- '*.[ch]' | cut -d' ' -f2
}
complain "tests/abuse/README.md names what there is not" \
    "$(grep '^|' tests/abuse/README.md | cut -d'|' -f3-5 | grep -oE '`[^`]+`' | tr -d '`' |
        grep -vxFf <(names))"
# A file name in a comment must be the end of a path in the tree, or an included system header.
known_files() {
    files '*.[ch]'
    git grep --untracked -hoP '^#include <\K[^>]+' -- "${product[@]}"
}
complain "code maps and comments that name a missing file" \
    "$(git grep --untracked -noP '(?<![\w*/.<>-])[\w/]+\.[ch]\b(?![\w(]|\.\w)' -- "${product[@]}" |
        awk -F: 'NR == FNR { do known[$0]; while (sub("^[^/]*/", "")); next } !($3 in known)' <(known_files) -)"
complain "unfinished work" \
    "$(git grep --untracked -nIE '\b(TODO|FIXME|XXX|HACK)\b' -- '*.c' '*.h' '*.py' '*.sh' ':!tests/tidy.sh')"

# The build has already checked the headers that a source file begins with.
first_includes() {
    files {admin,base,broker,cluster,plugins,storage}/'*.c' |
        xargs grep -hm 1 '^#' | sed -n 's/^#include "\(.*\)"$/\1/p'
}
complain "headers that do not compile alone" \
    "$(files 'base/*.h' 'broker/*.h' 'cluster/*.h' 'storage/*.h' 'plugins/*.h' 'admin/*.h' |
        grep -vxFf <(first_includes) |
        xargs "$(deploy/toolchain.sh compiler)" -std=c23 -D_GNU_SOURCE -I. -I"$(pkg-config --variable=includedir libpq)" \
            -I"$(deploy/libraft.sh prefix)/include" -fsyntax-only -Wfatal-errors -x c 2>&1 | grep error:)"

if [ $bad -gt 0 ]; then
    echo "$bad rules broken"
    exit 1
fi
echo "tidy: all rules hold"
