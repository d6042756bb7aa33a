package engine

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// SecretSettings hides the values of ordinary settings that may hold a secret. It goes by their names, because a value
// may be a common word, and masking that everywhere would garble messages. The zero value hides nothing.
type SecretSettings struct {
	// Names are such settings of the inventory, in lower case.
	Names []string
	// Roles are those that write settings. In other roles' files the same name means something else.
	Roles []string
	// MayHoldSecret, if set, judges an old value, whose setting the inventory may no longer have.
	MayHoldSecret func(name, value string) bool
}

var (
	settingLine   = regexp.MustCompile(`^( *)["']?([\w.-]+)["']?(?:: +| *= *)(\S.*)`)
	alreadyHidden = regexp.MustCompile(`^["']?(?:\*\*\*(?: \(another value\))?|\(not shown\))["']?$`)
	settingIs     = regexp.MustCompile(`([\w.]+) is `)
	amountChange  = regexp.MustCompile(`[\w.]+ (?:=|[^,]+ ->) [^,]+`)
)

// forRole limits s to the roles that write settings.
func (s SecretSettings) forRole(role string) SecretSettings {
	if slices.Contains(s.Roles, role) {
		return s
	}
	return SecretSettings{}
}

func (s SecretSettings) has(name string) bool { return slices.Contains(s.Names, strings.ToLower(name)) }

// hideInDiff hides values on both sides of a diff, which still shows that they have changed.
func (s SecretSettings) hideInDiff(before, after string) (string, string) {
	kept := map[[2]string]bool{}
	after = replaceValues(after, func(name, value string) string {
		kept[[2]string{name, value}] = true
		if s.has(name) {
			return "***"
		}
		return value
	})
	return replaceValues(before, func(name, value string) string {
		switch isKept := kept[[2]string{name, value}]; {
		case isKept && s.has(name):
			return "***"
		case s.has(name), !isKept && s.MayHoldSecret != nil && s.MayHoldSecret(name, value):
			return anotherValue
		}
		return value
	}), after
}

// replaceValues rewrites the values in a YAML or INI text. A value includes the following lines that are indented more.
func replaceValues(text string, replace func(name, value string) string) string {
	var result []string
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		match := settingLine.FindStringSubmatch(lines[i])
		if match == nil {
			result = append(result, lines[i])
			continue
		}
		first, indent, name := i, match[1], match[2]
		start := strings.TrimSuffix(lines[i], match[3])
		for j := i + 1; j < len(lines) && (lines[j] == "" || strings.HasPrefix(lines[j], indent+" ")); j++ {
			if lines[j] != "" {
				i = j
			}
		}
		value := strings.Join(lines[first:i+1], "\n")[len(start):]
		if !alreadyHidden.MatchString(value) {
			value = replace(name, value)
		}
		result = append(result, start+value)
	}
	return strings.Join(result, "\n")
}

// hideInMismatch hides the values in "NAME is A, and should be B". Nothing marks the end of B, so the rest of the line
// is dropped.
func (s SecretSettings) hideInMismatch(text string) string {
	const separator = ", and should be "
	if !strings.Contains(text, separator) {
		return text
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		for _, at := range settingIs.FindAllStringSubmatchIndex(line, -1) {
			if s.has(line[at[2]:at[3]]) && strings.Contains(line[at[1]:], separator) {
				lines[i] = line[:at[3]] + " differs from the inventory"
				break
			}
		}
	}
	return strings.Join(lines, "\n")
}

// hideInLabel hides the amounts in a list of "NAME A -> B" and "NAME = B".
func (s SecretSettings) hideInLabel(reason string) string {
	return amountChange.ReplaceAllStringFunc(reason, func(change string) string {
		if name, _, _ := strings.Cut(change, " "); s.has(name) {
			return name
		}
		return change
	})
}
