package brokenlab

import (
	"regexp"
	"strings"
)

// step is an advised command. An empty host is the controller.
type step struct{ command, host string }

var advicePattern = regexp.MustCompile("\\brun (?:`([^`]+)`(?: on ([\\w-]+)| (there)\\b)?|site\\.yml)")

// parseAdvice returns the commands of a fault's first alternative. reporter is the host that "there" refers to.
func parseAdvice(why, reporter string) (steps []step) {
	first, _, _ := strings.Cut(strings.ReplaceAll(why, "; or, ", "; or "), "; or ")
	for _, found := range advicePattern.FindAllStringSubmatch(first, -1) {
		next := step{command: found[1], host: found[2]}
		if next.command == "" {
			next.command = "pgrun site.yml"
		}
		if found[3] != "" {
			next.host = reporter
		}
		steps = append(steps, next)
	}
	return steps
}

func (s step) isSite() bool { return strings.HasPrefix(s.command, "pgrun site.yml") }
