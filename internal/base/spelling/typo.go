package spelling

import "strings"

// SuggestTypo is like Suggest, for a name that may well be right, and only unknown here: a module of Ansible, say. It
// suggests only what a slip of the fingers explains.
func SuggestTypo(name string, known []string) string {
	const longName = 10 // from this length, two slips
	written := strings.ToLower(strings.ReplaceAll(name, "-", "_"))
	var near []string
	for _, candidate := range known {
		right := strings.ToLower(candidate)
		d := Distance(written, right)
		if d == 0 || len(written) > 2 && right != "" && written[0] == right[0] &&
			(d == 1 || d == 2 && len(written) >= longName && !differsByWord(written, right, d)) {
			near = append(near, candidate)
		}
	}
	return Suggest(name, near)
}

// TypoOrKnown is like DidYouMean, with the suggestions of SuggestTypo.
func TypoOrKnown(name string, known []string) string {
	if Nearest(name, known) == "" {
		return DidYouMean(name, known)
	}
	return SuggestTypo(name, known)
}
