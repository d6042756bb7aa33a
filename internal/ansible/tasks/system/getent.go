package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
)

type getent struct {
	Database string  `param:"database,required"`
	Key      *string `param:"key"`
	Service  string  `param:"service"`
	Split    string  `param:"split"`
	FailKey  bool    `param:"fail_key"`
}

// factsResult is the result of a module that only gathers a fact.
type factsResult struct {
	module.Result
	Facts value.Data `json:"ansible_facts"`
}

func newFactsResult(name string, fact *yaml.Node) *factsResult {
	return &factsResult{Facts: value.Data{Node: value.Set(value.Map(), name, fact)}}
}

func (m *getent) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	argv := append(appendIf([]string{"getent"}, m.Service != "", "-s", m.Service), "--", m.Database)
	if m.Key != nil {
		argv = append(argv, *m.Key)
	}
	// Verbatim, because the users of a directory service may not fit into truncated output.
	result, err := c.Host.Exec(ctx, modules.Command{
		Argv: argv, Env: c.Environment().List(), Verbatim: true, Deadline: commandTimeout,
	})
	if hasExitCode(err, 2) {
		return m.reportMissingKey(argv[len(argv)-1])
	}
	if err != nil {
		return nil, err
	}
	return newFactsResult("getent_"+m.Database, m.parseRecords(string(result.Stdout))), nil
}

func (m *getent) reportMissingKey(key string) (module.Outcome, error) {
	msg := fmt.Sprintf("the key %q could not be found in the database %s", key, m.Database)
	if m.FailKey {
		return nil, modules.Hint(errors.New(msg), "if that is expected, set fail_key: false")
	}
	r := newFactsResult("getent_"+m.Database, value.Set(value.Map(), key, value.Null()))
	r.Msg = msg
	return r, nil
}

// parseRecords maps each key to its other fields, or to a list of those if the key has several records.
func (m *getent) parseRecords(output string) *yaml.Node {
	separator := m.Split
	if slices.Contains([]string{"passwd", "shadow", "group", "gshadow"}, m.Database) {
		separator = cmp.Or(separator, ":")
	}
	var keys []string
	records := map[string][]*yaml.Node{}
	for _, line := range lists.Lines(output) {
		fields := strings.Fields(line)
		if separator != "" {
			fields = strings.Split(line, separator)
		}
		if len(fields) > 0 {
			keys = appendIf(keys, records[fields[0]] == nil, fields[0])
			records[fields[0]] = append(records[fields[0]], value.Texts(fields[1:]))
		}
	}
	table := value.Map()
	for _, key := range keys {
		entry := records[key][0]
		if len(records[key]) > 1 {
			entry = value.List(records[key]...)
		}
		table.Content = append(table.Content, value.Text(key), entry)
	}
	return table
}
