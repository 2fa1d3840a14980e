_drover() {
    local line=${COMP_LINE-${COMP_WORDS[*]}} words=() word candidates
    line=" ${line:0:${COMP_POINT-${#line}}}"
    # bash also splits at `:` and `=`. Parts without white space between them are joined again.
    for word in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
        [[ $line == [[:space:]]* ]] && words+=("")
        line=${line#"${line%%[![:space:]]*}"}
        words[-1]+=${line:0:${#word}}
        line=${line:${#word}}
    done
    COMPREPLY=()
    if ! candidates=$("${1/#\~\//$HOME/}" __complete -- "${words[@]:1}" 2>/dev/null); then
        compopt -o default -o bashdefault 2>/dev/null
        return 0
    fi
    local kept=${words[-1]%"$2"}
    while IFS=$'\t' read -r word _; do
        [[ $word ]] && COMPREPLY+=("${word#"$kept"}")
    done <<<"$candidates"
    [[ ${COMPREPLY[0]-} == *= ]] && compopt -o nospace 2>/dev/null
    return 0
}

complete -F _drover drover
