package conf

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/modules"
)

// Own is the member's local configuration: its identity and its server's settings.
type Own struct {
	Scope     string         `yaml:"scope"`
	Namespace string         `yaml:"namespace"`
	Name      string         `yaml:"name"`
	Tags      map[string]any `yaml:"tags"`
	Etcd      struct {
		Protocol string     `yaml:"protocol"`
		Hosts    stringList `yaml:"hosts"`
	} `yaml:"etcd3"`
	RestAPI struct {
		Address string `yaml:"connect_address"`
	} `yaml:"restapi"`
	PostgreSQL struct {
		DataDir    string            `yaml:"data_dir"`
		Listen     string            `yaml:"listen"`
		Parameters map[string]string `yaml:"parameters"`
		HBA        []string          `yaml:"pg_hba"`
		// CreateReplica lists the methods by which a new replica gets its data.
		CreateReplica []string `yaml:"create_replica_methods"`
		// Authentication holds the logins with which the member connects to other members.
		Authentication map[string]struct {
			SSLMode string `yaml:"sslmode"`
		} `yaml:"authentication"`
	} `yaml:"postgresql"`
}

// stringList is a YAML sequence or a comma-separated string; Patroni accepts both.
type stringList []string

func (l *stringList) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		*l = strings.FieldsFunc(node.Value, func(c rune) bool { return c == ',' || c == ' ' })
		return nil
	}
	return node.Decode((*[]string)(l))
}

// Verify is the sslmode that verifies the server's certificate and address.
const Verify = "verify-full"

// Verifies reports whether the member verifies the TLS certificate of its upstream server.
func (o Own) Verifies() bool { return o.PostgreSQL.Authentication["replication"].SSLMode == Verify }

// ErrMalformed is the error of Read for a file that is not valid YAML.
var ErrMalformed = errors.New(Path + " defines this member's identity, but cannot be read as YAML")

// Read reads Patroni's configuration file on the host.
func Read(ctx context.Context, r modules.Reader) (Own, error) {
	var own Own
	text, err := r.ReadFile(ctx, Path, 0)
	if err == nil && yaml.Unmarshal(text, &own) != nil {
		// the parser's error may contain a secret
		err = ErrMalformed
	}
	return own, err
}

// Passwords returns the passwords of Patroni's roles from Patroni's configuration file. The keys are superuser,
// replication and rewind.
func Passwords(ctx context.Context, r modules.Reader) (map[string]config.Secret, error) {
	text, err := r.ReadFile(ctx, Path, 0)
	if err != nil {
		return nil, err
	}
	var own struct {
		PostgreSQL struct {
			Authentication map[string]struct{ Password string }
		}
	}
	if yaml.Unmarshal(text, &own) != nil {
		return nil, errors.New(Path + " cannot be read as YAML") // the parser's error may contain a secret
	}
	passwords := map[string]config.Secret{}
	for part, as := range own.PostgreSQL.Authentication {
		passwords[part] = config.NewSecret(as.Password)
	}
	return passwords, nil
}

// Set returns the configuration with the given values set in one section; a nil value deletes the key. The rest is left
// as written.
func Set(text []byte, values map[string]any, section ...string) ([]byte, error) {
	var all yaml.Node
	if yaml.Unmarshal(text, &all) != nil || len(all.Content) != 1 {
		return nil, errors.New(Path + " cannot be read as YAML") // the parser's error may contain a secret
	}
	at := all.Content[0]
	for _, key := range section {
		if at = childNode(at, key); at.Kind != yaml.MappingNode {
			*at = yaml.Node{Kind: yaml.MappingNode}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value := childNode(at, key)
		if values[key] == nil {
			i := slices.Index(at.Content, value)
			at.Content = slices.Delete(at.Content, i-1, i+1)
			continue
		}
		node, err := escape.YAMLNode(values[key])
		if err != nil {
			return nil, err
		}
		*value = *node
		if _, is := values[key].(string); is {
			value.Style = yaml.DoubleQuotedStyle
		}
	}
	return yaml.Marshal(&all)
}

// childNode returns the value node of a key, and adds the key if it is missing.
func childNode(n *yaml.Node, key string) *yaml.Node {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, &yaml.Node{})
	return n.Content[len(n.Content)-1]
}
