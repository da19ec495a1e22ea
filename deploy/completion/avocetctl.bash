# bash completion for avocetctl

_avocetctl()
{
    local cur prev words cword
    _init_completion -n = || return

    case $prev in
    --password-file | --cafile | --config)
        _filedir
        return
        ;;
    -u | --url | --user | --page | --limit | --name | --nodes | --topic | \
        --client | --from | --to)
        return
        ;;
    --qos)
        mapfile -t COMPREPLY < <(compgen -W "0 1 2" -- "$cur")
        return
        ;;
    esac
    if [[ $cur == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "--url --user --password-file
            --json --page --limit --qos --retain --base64 --create --delete
            --scram --once --name --nodes --cafile --topic --client --from --to
            --config --yes --help --version" -- "$cur")
        return
    fi

    # The words of the command so far, without options and their values.
    local i said=()
    for ((i = 1; i < cword; i++)); do
        case ${words[i]} in
        -u | --url | --user | --password-file | --page | --limit | --qos | \
            --name | --nodes | --cafile | --topic | --client | --from | \
            --to | --config)
            ((i++))
            ;;
        -*) ;;
        *) said+=("${words[i]}") ;;
        esac
    done
    local next=
    case "${said[*]}" in
    "") next="status nodes top alarms metrics audit cluster evacuation config
            listeners clients slow ban subscriptions topics groups delayed
            retained publish bench traces call users keys logins rules passwd
            certs backup restore" ;;
    keys) next="list add remove" ;;
    traces) next="list start show stop remove" ;;
    retained) next="list show delete" ;;
    evacuation) next="start status stop" ;;
    config) next="get set reset" ;;
    listeners) next="list add remove start stop" ;;
    cluster) next="status join leave transfer recover" ;;
    clients) next="list show kick end queue subscribe unsubscribe" ;;
    ban) next="list add remove" ;;
    users) next="list add passwd remove" ;;
    logins) next="list add passwd remove" ;;
    rules) next="list set remove" ;;
    groups) next="list show set unset drain" ;;
    delayed) next="list show cancel move" ;;
    subscriptions | topics) next=list ;;
    passwd | backup | restore) _filedir ;;
    certs) _filedir -d ;;
    esac
    if [[ -n $next ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$next" -- "$cur")
    fi
} &&
    complete -F _avocetctl avocetctl
