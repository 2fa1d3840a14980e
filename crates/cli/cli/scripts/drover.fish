# Fails where files are expected.
function __drover_find_candidates
    set -l words (commandline --current-process --tokenize --cut-at-cursor)
    set -l current (commandline --current-token --cut-at-cursor)
    set -l program (string replace --regex '^~/' "$HOME/" -- $words[1])
    set -g __drover_candidates ($program __complete -- $words[2..] "$current" 2>/dev/null)
end

complete --command drover --condition __drover_find_candidates --no-files --arguments '$__drover_candidates'
