package adopt

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// section holds the keys of the postgres section that are derived from the source.
type section struct {
	Packages    []string `yaml:",omitempty,flow"`
	Parameters  map[string]string
	HBA         []reject     `yaml:",omitempty"`
	Tablespaces []tablespace `yaml:",omitempty"`
	Roles       []role       `yaml:",omitempty"`
	Databases   []database   `yaml:",omitempty"`
}

var (
	versionLine = regexp.MustCompile(`(?m)^( +)postgres_version: .*\n`)
	passwordKey = regexp.MustCompile(`(?m)^( +)restapi_password: .*\n`) // last key of the patroni section
	// exampleObjects matches the last keys of an example's postgres section, with their list items.
	exampleObjects = regexp.MustCompile(`(?m)^( +)(?:parameters: .*\n +)?roles:.*\n(?: +- .*\n)* +databases:.*\n`)
)

// Fill replaces the example roles and databases in an inventory from init with those of the source. It edits the text
// directly, to preserve the comments.
func (s *Source) Fill(example []byte) ([]byte, error) {
	text := string(example)
	versions, objects := versionLine.FindAllStringSubmatch(text, -1), exampleObjects.FindAllStringSubmatchIndex(text, -1)
	if len(versions) != 1 || len(objects) != 1 || strings.Contains(text, "standby_of:") {
		return nil, errors.New("this topology does not describe a single cluster: choose another, such as reference")
	}
	lines, err := s.postgresSection()
	if err != nil {
		return nil, err
	}
	at := objects[0]
	indent, rest := text[at[2]:at[3]], text[at[1]:]
	for strings.HasPrefix(rest, indent+" ") { // the example's databases
		_, rest, _ = strings.Cut(rest, "\n")
	}
	text = text[:at[0]] + indentLines(indent, lines) + rest
	keys := append([]string{"postgres_version: " + strconv.Itoa(s.majorVersion())}, s.address.clusterKeys()...)
	return s.addSlots(strings.Replace(text, versions[0][0], indentLines(versions[0][1], keys), 1))
}

// addSlots declares the source's logical slots in the patroni section.
func (s *Source) addSlots(text string) ([]byte, error) {
	if len(s.Slots) == 0 {
		return []byte(text), nil
	}
	key := passwordKey.FindStringSubmatch(text)
	if key == nil {
		return nil, errors.New("this topology has no patroni section for the source's slots: choose another")
	}
	slots := map[string]slot{}
	for _, one := range s.Slots {
		slots[one.Name] = one
	}
	lines, err := encodeYAML("The source's logical slots. The switchover creates them before clients can write.",
		struct{ Slots map[string]slot }{slots})
	if err != nil {
		return nil, err
	}
	return []byte(strings.Replace(text, key[0], key[0]+indentLines(key[1], lines), 1)), nil
}

func indentLines(indent string, lines []string) string {
	return indent + strings.Join(lines, "\n"+indent) + "\n"
}

func (s *Source) postgresSection() ([]string, error) {
	parameters, libraries := s.copiedParameters()
	return encodeYAML("Copied from the source. A role without a password here keeps its own.",
		section{s.requiredPackages(libraries), parameters, s.hbaRejects(), s.Tablespaces, s.copiedRoles(),
			s.copiedDatabases()})
}

// encodeYAML returns the YAML lines for a value, preceded by a comment.
func encodeYAML[T any](comment string, described T) ([]string, error) {
	var node yaml.Node
	if err := node.Encode(described); err != nil {
		return nil, fmt.Errorf("describe the source: %w", err)
	}
	formatNode(&node)
	var text strings.Builder
	text.WriteString("# " + comment + "\n")
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := encoder.Encode(&node); err != nil {
		return nil, fmt.Errorf("describe the source: %w", err)
	}
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n"), nil
}

// formatNode puts each list item on one line. It also marks names that look like templates as !unsafe, because any user
// who can create a database on the source could have chosen them.
func formatNode(n *yaml.Node) {
	if config.IsTemplate(n) {
		n.Tag, n.Style = "!unsafe", yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		if n.Kind == yaml.SequenceNode && child.Kind == yaml.MappingNode {
			child.Style = yaml.FlowStyle
		}
		formatNode(child)
	}
}

const nextSteps = `
The new cluster will be a standby of %[1]s. After that check:

1. pgrun site.yml -i %[2]s
   It prints the SQL and the line of pg_hba.conf that the source needs. Add them, and run it again.
2. Check that cluster.networks covers all clients, and that they can use TLS.
3. When pgrun status -i %[2]s is healthy, run this while the source still runs. It promotes nothing yet, and
   names what the switchover would lose:
   pgrun region-switchover.yml -i %[2]s -e to=%[3]s
4. Stop the source. Get its latest checkpoint location from pg_controldata, and run:
   pgrun region-switchover.yml -i %[2]s -e to=%[3]s -e checkpoint=LOCATION

Applications keep their passwords. The role postgres gets the password in secrets/superuser, and can log in only on
the database hosts, over the socket. docs/adoption.md describes each step.
`

// warnOfData warns about what a physical standby does not replicate.
func (s *Source) warnOfData() {
	var slots []string
	for _, one := range s.Slots {
		slots = append(slots, one.Name)
	}
	s.addWarning(slots, "the logical slots %s are in patroni.slots, and are recreated at the switchover. Their clients "+
		"lose no rows, provided that they are connected when the source stops and that you then point them at the new "+
		"cluster")
	s.addWarning(s.unlogged, "THE ROWS OF THESE UNLOGGED TABLES WILL BE LOST, since a standby does not get them: %s. "+
		"To keep them, run ALTER TABLE ... SET LOGGED on the source. Otherwise the switchover needs -e consent=NAME")
	s.addWarning(s.Subscriptions, "the subscriptions %s will continue on the new cluster: allow all its database hosts "+
		"to connect to their publishers")
	if strings.Contains(s.Build, "musl") {
		s.addWarning([]string{"musl"}, "the source uses %s, which sorts text differently from the hosts' glibc. If "+
			"site.yml refuses for that reason, set cluster.standby_reindex: true")
	}
}

// Tell prints the next steps for the inventory that Fill produced, followed by the warnings.
func (s *Source) Tell(out, warnings io.Writer, path, cluster string) {
	fmt.Fprintf(out, nextSteps, s.address.source, path, cluster)
	s.warnOfLogins()
	s.warnOfData()
	s.addWarning(slices.DeleteFunc(slices.Clone(s.address.source.Hosts), func(host string) bool {
		address, _ := netip.ParseAddr(host) // a host name gives the zero address, which is not loopback
		return host != "localhost" && !address.IsLoopback()
	}), "the new hosts cannot reach the source at %s: write its address in cluster.standby_of")
	if s.address.login.SSLMode == "verify-ca" {
		s.addWarning([]string{"verify-ca"}, "cluster.standby_of does not support %s, so the standby does not verify the "+
			"source: write sslmode=verify-full in that URI, and set cluster.standby_ca_certificate")
	}
	for _, warning := range s.warnings {
		fmt.Fprintf(warnings, "\nwarning: %s\n", warning)
	}
}
