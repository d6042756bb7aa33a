package patroni

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

var _ runner.Elector = (*Role)(nil)

// Leads implements runner.Elector: it reports whether this host is the primary that takes writes.
func (*Role) Leads(ctx context.Context, r modules.Reader) (bool, error) {
	api, err := configuredAPI(ctx, r)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	var node rest.Node
	silent := rest.Insist(func() (err error) {
		node, err = api.Node(ctx, r)
		return err
	})
	if silent == nil {
		return node.TakesWrites() && api.TakesWrites(ctx, r), nil
	}
	if unit, err := r.Unit(ctx, conf.Unit); err == nil && !unit.Running() {
		return false, nil
	}
	return false, modules.Hint(fmt.Errorf("cannot tell whether this host is the leader: %w", silent),
		"see why Patroni does not answer: journalctl -u "+conf.Unit)
}

// configuredAPI returns the REST API that the configuration file on the host names.
func configuredAPI(ctx context.Context, r modules.Reader) (rest.API, error) {
	text, err := r.ReadFile(ctx, conf.Path, 0)
	if err != nil {
		return rest.API{}, err
	}
	var own struct {
		RestAPI struct {
			Address     string `yaml:"connect_address"`
			Certificate string `yaml:"certfile"`
		} `yaml:"restapi"`
	}
	if yaml.Unmarshal(text, &own) != nil {
		return rest.API{}, errors.New(conf.Path + " cannot be read as YAML") // the error may show a secret
	}
	api := rest.API{Member: "this host", Address: runner.Address{Scheme: "http"}}
	if own.RestAPI.Certificate != "" {
		api.Address.Scheme = "https"
	}
	api.Address.Host, _ = netip.ParseAddrPort(own.RestAPI.Address) // the API reports one that is not valid
	return api, nil
}
