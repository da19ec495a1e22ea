#compdef avocetctl
# zsh completion for avocetctl

_avocetctl_verb() {
    case $words[1] in
    cluster) _values 'what' status join leave transfer recover ;;
    evacuation) _values 'what' start status stop ;;
    config) _values 'what' get set reset ;;
    listeners) _values 'what' list add remove start stop ;;
    call) _values 'method' GET POST PUT DELETE ;;
    keys) _values 'what' list add remove ;;
    traces) _values 'what' list start show stop remove ;;
    retained) _values 'what' list show delete ;;
    clients) _values 'what' list show kick end queue subscribe unsubscribe ;;
    ban) _values 'what' list add remove ;;
    users) _values 'what' list add passwd remove ;;
    logins) _values 'what' list add passwd remove ;;
    rules) _values 'what' list set remove ;;
    groups) _values 'what' list show set unset drain ;;
    delayed) _values 'what' list show cancel move ;;
    subscriptions | topics) _values 'what' list ;;
    passwd | backup | restore) _files ;;
    certs) _files -/ ;;
    *) _message 'argument' ;;
    esac
}

_avocetctl() {
    local curcontext=$curcontext state
    _arguments -C \
        '(-u --url)'{-u,--url}'[address of the node]:URL:' \
        '--cafile[who signs the node'\''s certificate]:file:_files' \
        '--user[user, or name of an API key]:name:' \
        '--password-file[file with the password]:file:_files' \
        '--json[print the answer as it is]' \
        '--page[which page of a list]:number:' \
        '--limit[lines of a page]:number:' \
        '--qos[QoS to publish with]:QoS:(0 1 2)' \
        '--retain[publish a retained message]' \
        '--base64[the payload is in Base64]' \
        '(-c --create)'{-c,--create}'[make a new password file]' \
        '(-D --delete)'{-D,--delete}'[take the user out]' \
        '--scram[keys for SCRAM-SHA-256]' \
        '--once[top: not again and again; evacuation start: do not wait]' \
        '--topic[of delayed messages: topic filter]:filter:' \
        '--client[of delayed messages: client id]:client id:' \
        '--from[of delayed messages: due then or later]:time:' \
        '--to[of delayed messages: due then or sooner]:time:' \
        '*--name[name or address of the nodes]:host:_hosts' \
        '--nodes[certificates for so many nodes]:number:' \
        '--config[configuration of the stopped node]:file:_files' \
        '--yes[cluster recover: do not ask before]' \
        '(-h --help)'{-h,--help}'[print a summary]' \
        '--version[print the version]' \
        '1:command:((
            status\:"does this node serve clients"
            nodes\:"all nodes"
            top\:"rates, nodes, alarms, clients that are behind"
            alarms\:"what is wrong, or was"
            cluster\:"leader, members; join, leave, transfer, recover"
            evacuation\:"empty a node before it is shut down: start, status, stop"
            config\:"options in force: get, set, reset"
            listeners\:"where a node listens: list, add, remove, start, stop"
            metrics\:"counters since the start"
            audit\:"who changed what"
            clients\:"list, show, kick, end, queue, subscribe, unsubscribe"
            slow\:"clients that are behind"
            ban\:"who may not connect: list, add, remove"
            subscriptions\:"who is subscribed to what"
            topics\:"what is subscribed to, and where"
            groups\:"shared groups: list, show, set, unset, drain"
            delayed\:"messages that wait for their time"
            retained\:"retained messages: list, show, delete"
            publish\:"publish a message"
            bench\:"does the cluster carry messages, and how quickly"
            traces\:"what clients send and are sent: list, start, show, stop, remove"
            keys\:"of programs that use the HTTP interface: list, add, remove"
            call\:"any other call of the HTTP interface"
            users\:"of the HTTP interface: list, add, passwd, remove"
            logins\:"MQTT users that the cluster keeps: list, add, passwd, remove"
            rules\:"what MQTT clients may do: list, set, remove"
            passwd\:"set a password in a file"
            certs\:"make an authority and certificates"
            backup\:"write all that the cluster keeps to a file"
            restore\:"begin a new cluster with a backup"))' \
        '*::argument:_avocetctl_verb'
}

_avocetctl "$@"
