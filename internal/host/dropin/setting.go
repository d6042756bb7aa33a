package dropin

import (
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

type operation int

const (
	assign operation = iota // replaces the key's value
	extend                  // adds to the key's list
	reset                   // empties the key, and all keys below it
)

// setting is one statement of a file.
type setting struct {
	file, key, value string
	operation        operation
	isSecret         bool // the value must not be shown
}

// replaces reports whether s ends the effect of an earlier setting.
func (s setting) replaces(earlier setting) bool {
	if s.operation != reset {
		return s.operation == assign && s.key == earlier.key
	}
	below, ok := strings.CutPrefix(strings.ToLower(earlier.key), strings.ToLower(s.key)) // apt ignores case
	return ok && (below == "" || strings.ContainsAny(below[:1], " :{"))
}

func (s setting) isEqual(other setting) bool {
	return s.key == other.key && normalizeValue(s.value) == normalizeValue(other.value)
}

var byteSize = regexp.MustCompile(`^(\d{1,6})([KMGT])$`)

// normalizeValue returns the same string for different spellings of a boolean or a size.
func normalizeValue(value string) string {
	switch value {
	case "yes", "true", "on":
		return "1"
	case "no", "false", "off":
		return "0"
	}
	if size := byteSize.FindStringSubmatch(value); size != nil {
		n, _ := strconv.ParseInt(size[1], 10, 64) // the pattern admits only digits
		return strconv.FormatInt(n<<(10*(1+strings.Index("KMGT", size[2]))), 10)
	}
	return value
}

// parseAssignments returns the lines of the form key=value.
func parseAssignments(text string) (settings []setting) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", " ")) {
		key, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if ok && key != "" && key[0] != '#' && key[0] != ';' {
			settings = append(settings, setting{key: strings.TrimSpace(key), value: strings.Join(strings.Fields(value), " ")})
		}
	}
	return settings
}

func parseSysctl(text string) []setting {
	settings := parseAssignments(text)
	for i, s := range settings {
		below := strings.TrimPrefix(linux.SysctlPath(strings.TrimPrefix(s.key, "-")), "/proc/sys/")
		settings[i].key = strings.NewReplacer("/", ".", ".", "/").Replace(below)
	}
	return settings
}

var (
	// systemdDependency matches the settings that a drop-in can only add to.
	systemdDependency = regexp.MustCompile(`^(After|Before|Wants|Requires|RequiresMountsFor|BindsTo|PartOf|Conflicts)$`)
	// systemdList matches the settings whose values add up, until an empty one resets them.
	systemdList = regexp.MustCompile(`^(Exec.*|Condition.*|Assert.*|.*Paths|(Runtime|State|Cache|Logs)Directory|` +
		`EnvironmentFile|SupplementaryGroups|.*Capabilit.*|SystemCall(Filter|Architectures)|RestrictAddressFamilies|` +
		`DeviceAllow|IPAddress.*|.*Credential.*|.*ExitStatus|(Fallback)?NTP)$`)
	environmentVariable = regexp.MustCompile(`"(\w+)=([^"]*)"|(\w+)=("[^"]*"|\S*)`)
)

// parseSystemd ignores the sections: none of the keys that pgrun sets is valid in two of them.
func parseSystemd(text string) (settings []setting) {
	for _, s := range parseAssignments(text) {
		isList := systemdList.MatchString(s.key)
		switch {
		case systemdDependency.MatchString(s.key):
			continue
		case s.value == "" && (isList || s.key == "Environment"):
			s.operation = reset
		case isList:
			s.operation, s.isSecret = extend, true
		case s.key == "Environment":
			for _, m := range environmentVariable.FindAllStringSubmatch(s.value, -1) {
				settings = append(settings, setting{
					key: s.key + " " + m[1] + m[3], value: m[2] + strings.Trim(m[4], `"`), isSecret: true,
				})
			}
			continue
		}
		settings = append(settings, s)
	}
	return settings
}

// parseLimits reads limits.conf(5). A line for a user beats those for groups and for everybody, wherever they stand.
func parseLimits(text string) (settings []setting) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		for _, kind := range []string{"soft", "hard"} {
			if len(fields) == 4 && (fields[1] == kind || fields[1] == "-") {
				settings = append(settings, setting{key: fields[0] + " " + kind + " " + fields[2], value: fields[3]})
			}
		}
	}
	return settings
}

var (
	aptComment = regexp.MustCompile(`(?s:/\*.*?\*/)|(?m:(^|\s)//.*$)`)
	// aptStatement matches #clear, and a list. pgrun only extends lists, which nothing else can undo.
	aptStatement = regexp.MustCompile(`(?m)#clear\s+([\w:-]+)|^\s*([\w:-]+)\s*\{([^{}]*)\}`)
	aptEntry     = regexp.MustCompile(`"[^"]*"`)
)

func parseApt(text string) (settings []setting) {
	for _, m := range aptStatement.FindAllStringSubmatch(aptComment.ReplaceAllString(text, ""), -1) {
		if m[1] != "" {
			settings = append(settings, setting{key: m[1], operation: reset})
		}
		for _, entry := range aptEntry.FindAllString(m[3], -1) {
			settings = append(settings, setting{key: m[2], value: entry, operation: extend})
		}
	}
	return settings
}

var needrestartStatement = regexp.MustCompile(`(?m)^\s*(\$nrconf\{\w+\})(?:->)?(\{.*\})?\s*=\s*([^;\n]*)`)

// parseNeedrestart reads the assignments to a whole setting, and to one of its entries. It does not evaluate Perl.
func parseNeedrestart(text string) (settings []setting) {
	for _, m := range needrestartStatement.FindAllStringSubmatch(text, -1) {
		s := setting{key: m[1] + m[2], value: strings.TrimSpace(m[3])}
		if m[2] == "" {
			s.operation = reset
		}
		settings = append(settings, s)
	}
	return settings
}

// parseChrony reads the one directive of pgrun's of which the last counts.
func parseChrony(text string) (settings []setting) {
	for line := range strings.Lines(strings.ToLower(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == "authselectmode" {
			settings = append(settings, setting{key: fields[0], value: fields[1]})
		}
	}
	return settings
}
