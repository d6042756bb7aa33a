# Completion of pgrun for bash. In ~/.bashrc: eval "$(pgrun completion bash)"
_pgrun() {
	local program=${1/#\~\//$HOME/} word=$2 before=${COMP_LINE:0:COMP_POINT} line rest
	[[ $word == [=:] ]] && word= # after sudo, bash-completion passes the separator
	type -P -- "$program" >/dev/null || program=pgrun # an alias
	COMPREPLY=()
	while IFS= read -r line; do
		rest=${line%%$'\t'*}
		if [[ ${before%"$word"} == *[\'\"] ]]; then
			[[ $rest == *[\'\"\$\`\\]* ]] && continue # it would not be literal within the quotes
		elif [[ $rest ]]; then
			printf -v rest %q "$rest"
		fi
		COMPREPLY+=("$word$rest")
	done < <("$program" __complete -- "$before" "${COMP_LINE:COMP_POINT}" 2>/dev/null </dev/null)
	if [[ ${#COMPREPLY[@]} == 1 && ${COMPREPLY[0]} == *[/=] ]]; then
		compopt -o nospace 2>/dev/null
	fi
	return 0
}
complete -F _pgrun pgrun
