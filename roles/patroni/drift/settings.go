package drift

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Settings returns what the server must run with, by name in lower case: the settings of
// all members, which are shared in etcd, and those of this member, which take precedence.
func Settings(ctx context.Context, r modules.Reader, o *runner.Observer) (shared map[string]any, wanted map[string]string, err error) {
	if shared, err = rest.Of(o.Host).Config(ctx, r); err != nil {
		return nil, nil, err
	}
	own, err := conf.Read(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	wanted = map[string]string{"cluster_name": o.Cluster}
	for name, value := range rest.Parameters(shared) {
		if value != nil {
			wanted[strings.ToLower(name)] = text(value)
		}
	}
	for name, value := range own.PostgreSQL.Parameters {
		wanted[strings.ToLower(name)] = value
	}
	if i := strings.LastIndexByte(own.PostgreSQL.Listen, ':'); i >= 0 {
		// Patroni removes the brackets of IPv6.
		wanted["listen_addresses"] = strings.NewReplacer("[", "", "]", "").Replace(own.PostgreSQL.Listen[:i])
		wanted["port"] = own.PostgreSQL.Listen[i+1:]
	}
	return shared, wanted, nil
}

// text returns a value of JSON as Patroni writes it to postgresql.conf.
func text(value any) string {
	switch v := value.(type) {
	case bool:
		if v {
			return "on"
		}
		return "off"
	case json.Number:
		return v.String()
	}
	return fmt.Sprint(value)
}

// refusal matches the lines of Patroni's journal that may tell why a setting was left out.
var refusal = regexp.MustCompile(`Removing|failed validation|invalid value|is too (low|big)|Exception|ERROR:|FATAL:`)

// settingErrors returns what the server and Patroni say about settings that do not
// take effect: PostgreSQL refuses a value, or Patroni leaves the setting out.
func (x observed) settingErrors(ctx context.Context, reader modules.Reader) []string {
	var list []string
	for _, e := range x.Entries {
		if e.Error != "" && e.Error != "setting could not be applied" {
			list = append(list, "PostgreSQL says of "+e.Name+": "+e.Error)
		}
	}
	for _, line := range journal.Matching(journal.Read(ctx, reader, conf.Unit, runner.Began(ctx)), refusal, 3) {
		list = append(list, "the journal has: "+line)
	}
	return list
}
