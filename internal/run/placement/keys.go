package placement

import (
	"reflect"
	"strings"

	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// Key is a key in a role's section. The zero value is a key that no role of the registry declares.
type Key struct{ Role, Name string }

// String returns the key as the manual writes it.
func (k Key) String() string { return k.Role + "." + k.Name }

// Of returns the key's value for a host, or "".
func (k Key) Of(host *inventory.Host) string {
	if k.Role == "" {
		return ""
	}
	if _, value := yamlnode.Get(host.Section(k.Role), k.Name); value != nil && !yamlnode.IsNull(value) {
		return value.Value
	}
	return ""
}

// Keys are the keys that the roles of a registry declare. A role declares one with a tag on its field, such as
// `placement:"site"`.
type Keys struct {
	Cluster Key // the name of the host's cluster
	Site    Key
	Owner   Key // the host of another cluster whose machine this host shares
	Source  Key // the initial source of a standby cluster: a cluster's name or a URI, whose syntax never overlaps
	Watcher Key // the cluster whose monitor hosts monitor this one
	CA      Key
	Mutual  Key // whether the hosts authenticate each other with certificates
}

// FindKeys returns the keys that the registry's roles declare.
func FindKeys(registry runner.Registry) Keys {
	var k Keys
	byTag := map[string]*Key{
		"cluster": &k.Cluster, "site": &k.Site, "owner": &k.Owner, "source": &k.Source, "watcher": &k.Watcher,
		"ca": &k.CA, "mutual": &k.Mutual,
	}
	for _, entry := range registry {
		section := reflect.Indirect(reflect.ValueOf(entry.New()))
		if section.Kind() != reflect.Struct {
			continue
		}
		for _, field := range reflect.VisibleFields(section.Type()) {
			if key := byTag[field.Tag.Get("placement")]; key != nil {
				name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
				*key = Key{Role: entry.Name, Name: name}
			}
		}
	}
	return k
}
