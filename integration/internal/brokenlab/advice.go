package brokenlab

import (
	"cmp"
	"regexp"
	"strings"
)

// Step is an advised command. An empty Host is the controller.
type Step struct{ Command, Host string }

var advicePattern = regexp.MustCompile("\\brun (?:`([^`]+)`(?: on ([\\w-]+)| (there)\\b)?|site\\.yml)")

// ParseAdvice returns the commands of a fault's first alternative. reporter is the host that "there" refers to.
func ParseAdvice(why, reporter string) (steps []Step) {
	first, _, _ := strings.Cut(strings.ReplaceAll(why, "; or, ", "; or "), "; or ")
	return parseCommands(first, reporter)
}

// parseCommands returns the commands of all alternatives.
func parseCommands(text, reporter string) (steps []Step) {
	for _, found := range advicePattern.FindAllStringSubmatch(text, -1) {
		next := Step{Command: found[1], Host: found[2]}
		if next.Command == "" {
			next.Command = "pgrun site.yml"
		}
		if found[3] != "" {
			next.Host = reporter
		}
		steps = append(steps, next)
	}
	return steps
}

func (s Step) isSite() bool { return strings.HasPrefix(s.Command, "pgrun site.yml") }

var hostCommandPattern = regexp.MustCompile("`[^`]+` (?:on ([\\w-]+)|there\\b)")

// listAdvisedHosts returns the host of every command in a fault, also of those that only show something.
func listAdvisedHosts(why, reporter string) (hosts []string) {
	for _, found := range hostCommandPattern.FindAllStringSubmatch(why, -1) {
		hosts = append(hosts, cmp.Or(found[1], reporter))
	}
	return hosts
}
