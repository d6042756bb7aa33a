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

// section is what the source decides of the section postgres.
type section struct {
	Packages    []string `yaml:",omitempty,flow"`
	Parameters  map[string]string
	Tablespaces []tablespace `yaml:",omitempty"`
	Roles       []role       `yaml:",omitempty"`
	Databases   []database   `yaml:",omitempty"`
}

var (
	versionLine = regexp.MustCompile(`(?m)^( +)postgres_version: .*\n`)
	// exampleObjects are the keys that an example ends its section postgres with, and the items of their lists.
	exampleObjects = regexp.MustCompile(`(?m)^( +)(?:parameters: .*\n +)?roles:.*\n(?: +- .*\n)* +databases:.*\n`)
)

// Fill returns an inventory of init with what the source has, in place of the example's roles and databases.
// It edits the text, so that the comments stay.
func (s *Source) Fill(example []byte) ([]byte, error) {
	text := string(example)
	versions, objects := versionLine.FindAllStringSubmatch(text, -1), exampleObjects.FindAllStringSubmatchIndex(text, -1)
	if len(versions) != 1 || len(objects) != 1 || strings.Contains(text, "standby_of:") {
		return nil, errors.New("this topology is not one cluster: choose another, such as reference")
	}
	lines, err := s.section()
	if err != nil {
		return nil, err
	}
	at := objects[0]
	indent, rest := text[at[2]:at[3]], text[at[1]:]
	for strings.HasPrefix(rest, indent+" ") { // the example's databases
		_, rest, _ = strings.Cut(rest, "\n")
	}
	text = text[:at[0]] + indented(indent, lines) + rest
	keys := append([]string{"postgres_version: " + strconv.Itoa(s.major())}, s.address.keys()...)
	return []byte(strings.Replace(text, versions[0][0], indented(versions[0][1], keys), 1)), nil
}

func indented(indent string, lines []string) string {
	return indent + strings.Join(lines, "\n"+indent) + "\n"
}

func (s *Source) section() ([]string, error) {
	parameters, libraries := s.parameters()
	described := section{s.packages(libraries), parameters, s.Tablespaces, s.roles(), s.databases()}
	var node yaml.Node
	if err := node.Encode(described); err != nil {
		return nil, fmt.Errorf("describe the source: %w", err)
	}
	tidy(&node)
	var text strings.Builder
	text.WriteString("# As the source has them. A role without a password here keeps its own.\n")
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := encoder.Encode(&node); err != nil {
		return nil, fmt.Errorf("describe the source: %w", err)
	}
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n"), nil
}

// tidy gives each item of a list one line. It keeps names from being run as templates: any user of the source who
// may create a database has chosen them.
func tidy(n *yaml.Node) {
	if config.IsTemplate(n) {
		n.Tag, n.Style = "!unsafe", yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		if n.Kind == yaml.SequenceNode && child.Kind == yaml.MappingNode {
			child.Style = yaml.FlowStyle
		}
		tidy(child)
	}
}

const nextSteps = `
The new cluster will be a standby of %[1]s. After that check:

1. pgrun site.yml -i %[2]s
   It prints the SQL and the line of pg_hba.conf that the source needs. Add them, and run it again.
2. See that cluster.networks has all clients, and that they can use TLS. The source's pg_hba.conf is not carried over.
3. When pgrun status -i %[2]s is well, stop the source, and run, with the latest checkpoint
   location that pg_controldata prints there:
   pgrun region-switchover.yml -i %[2]s -e to=%[3]s -e checkpoint=LOCATION

Applications keep their passwords. The role postgres gets that of secrets/superuser. docs/regions.md has each step.
`

// Tell says what to do next with the inventory that Fill has made, and then what could go wrong.
func (s *Source) Tell(out, warnings io.Writer, path, cluster string) {
	fmt.Fprintf(out, nextSteps, s.address.source, path, cluster)
	s.warn(s.LogicalSlots, "a standby does not get the logical slots %s: write them in patroni.slots after the "+
		"switchover, and let their clients read all before it")
	s.warn(slices.DeleteFunc(slices.Clone(s.address.source.Hosts), func(host string) bool {
		address, _ := netip.ParseAddr(host) // a name is no loopback address
		return host != "localhost" && !address.IsLoopback()
	}), "the new hosts do not reach the source at %s: write its address in cluster.standby_of")
	if s.address.login.SSLMode == "verify-ca" {
		s.warn([]string{"verify-ca"}, "cluster.standby_of does not take %s, so the standby does not verify the source: "+
			"write sslmode=verify-full there, and cluster.standby_ca_certificate")
	}
	for _, warning := range s.warnings {
		fmt.Fprintf(warnings, "\nwarning: %s\n", warning)
	}
}
