package rebuildetcd

import (
	"bytes"
	"context"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

// updateEtcdHosts points Patroni to the inventory's etcd, which may have moved to new hosts. All other changes of the
// inventory are left to site.yml, which checks them against the running cluster.
func updateEtcdHosts(v *runner.View) modules.Module {
	hosts := lists.Map(api.Of(v, nil).Endpoints, func(a runner.Address) string { return a.Host.String() })
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		own, err := conf.Read(ctx, r)
		if err != nil {
			return nil, err
		}
		if slices.Equal(own.Etcd.Hosts, hosts) {
			return nil, nil
		}
		text, err := r.ReadFile(ctx, conf.Path, 0)
		if err != nil {
			return nil, err
		}
		if text, err = replaceEtcdHosts(text, hosts); err != nil {
			return nil, err
		}
		file := conf.File(text)
		file.Validate = nil // it would need the data directory
		change, err := file.Check(ctx, r)
		if change != nil {
			change.Before, change.After = nil, nil // the file has passwords that this run does not know
		}
		return change, err
	}
	return modules.Func{Name: "etcd's addresses in " + conf.Path, Find: find}
}

func replaceEtcdHosts(text []byte, hosts []string) ([]byte, error) {
	var document yaml.Node
	if yaml.Unmarshal(text, &document) != nil || len(document.Content) == 0 {
		return nil, conf.ErrMalformed
	}
	node := document.Content[0]
	for _, key := range []string{"etcd3", "hosts"} {
		i := slices.IndexFunc(node.Content, func(n *yaml.Node) bool { return n.Value == key })
		if i < 0 || i+1 == len(node.Content) {
			return nil, conf.ErrMalformed
		}
		node = node.Content[i+1]
	}
	if err := node.Encode(hosts); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err := yaml.NewEncoder(&out).Encode(&document)
	return out.Bytes(), err
}
