#compdef pgrun
# Completion of pgrun for zsh. In ~/.zshrc, after compinit: eval "$(pgrun completion zsh)"
_pgrun() {
	local program=${${(Q)words[1]}/#\~\//$HOME/} line name about
	local before="${words[1,CURRENT-1]} $QIPREFIX$IPREFIX$PREFIX" after=" ${words[CURRENT+1,-1]}"
	local -a whole open
	compset -P '*[/,:=]'
	for line in ${(f)"$($program __complete -- "$before" "$after" 2>/dev/null </dev/null)"}; do
		name=${(Q)PREFIX}${line%%$'\t'*} about=${line#*$'\t'}
		line=${${name//\\/\\\\}//:/\\:}${about:+:$about}
		if [[ $name == *[/=] ]]; then open+=($line); else whole+=($line); fi
	done
	_describe pgrun whole -- open -S ''
}
if [[ $funcstack[1] == _pgrun ]]; then _pgrun "$@"; else compdef _pgrun pgrun; fi
