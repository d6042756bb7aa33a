package pgcollation

import (
	"slices"
	"strings"
)

// mark ends each line that is added to a configuration file for as long as indexes are stale.
const mark = " # while collations differ\n"

// IsMarked reports whether a file has such lines.
func IsMarked(text string) bool { return strings.Contains(text, mark) }

// Unmark returns a file without such lines.
func Unmark(text string) string {
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(text)), IsMarked), "")
}

// ListBlockingRules returns the first lines of a pg_hba.conf that lets only the system user postgres into the
// databases. "all" stands for itself, and for a name that the file cannot express.
func ListBlockingRules(databases []string) (rules []string) {
	for _, name := range databases {
		quoted := `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
		if name == "all" || strings.HasPrefix(name, "/") || strings.ContainsAny(name, "\r\n\ufffd") {
			quoted = "all"
		}
		for _, rule := range []string{"local * postgres peer", "local * all reject", "host * all all reject"} {
			rules = append(rules, strings.Replace(rule, "*", quoted, 1)+strings.TrimSuffix(mark, "\n"))
		}
	}
	return rules
}

// Block returns a pg_hba.conf that blocks these databases, and no others.
func Block(text string, databases []string) string {
	return strings.Join(append(ListBlockingRules(databases), Unmark(text)), "\n")
}

// ListIndexSettings returns the settings without which the planner reads no index.
func ListIndexSettings() []string {
	return []string{"enable_indexscan", "enable_indexonlyscan", "enable_bitmapscan"}
}

// AvoidIndexes returns a postgresql.conf under which a replica's queries are slow, but right.
func AvoidIndexes(text string) string {
	const off = " = off" + mark
	return strings.Join(ListIndexSettings(), off) + off + Unmark(text)
}

// Tag is Patroni's tag of a member that sorts differently from the indexes. Its value is that of Providers.String.
const Tag = "collation_differs"

// SetTag returns Patroni's configuration with Tag and noloadbalance, or without them if no library differs. It changes
// no other byte, so that site.yml finds the file as it would write it.
func SetTag(text string, differing Providers) string {
	if text = Unmark(text); !differing.Any() {
		return text
	}
	before, after, hasTags := strings.Cut(text, "\ntags:\n")
	if !hasTags {
		return text + "tags:" + mark + "  " + Tag + ": " + differing.String() + mark + "  noloadbalance: true" + mark
	}
	indent := after[:len(after)-len(strings.TrimLeft(after, " "))]
	added := indent + Tag + ": " + differing.String() + mark
	if !strings.Contains("\n"+after, "\n"+indent+"noloadbalance:") {
		added += indent + "noloadbalance: true" + mark
	}
	return before + "\ntags:\n" + added + after
}

// ReadTag returns the value of Tag in Patroni's configuration.
func ReadTag(text string) Providers {
	_, rest, _ := strings.Cut(text, " "+Tag+": ")
	value, _, _ := strings.Cut(rest, "\n")
	return ParseProviders(value)
}
