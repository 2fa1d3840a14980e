#compdef drover

_drover() {
    local output line tab=$'\t'
    local -a candidates options
    if ! output=$(${~words[1]} __complete -- "${(@)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null); then
        compset -P 1 '--*='
        _files
        return
    fi
    for line in ${(f)output}; do
        candidates+=("${${line//:/\\:}/$tab/:}")
    done
    [[ ${candidates[1]} == *= ]] && options=(-S '')
    _describe drover candidates "${options[@]}"
}

if [[ ${funcstack[1]} == _drover ]]; then
    _drover "$@"
else
    compdef _drover drover
fi
