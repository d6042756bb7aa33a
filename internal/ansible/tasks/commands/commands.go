// Package commands implements the Ansible modules that run programs, query servers and gather facts.
package commands

import (
	"context"
	"errors"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
)

// Specs returns the modules.
func Specs() []module.Spec {
	program := func(shell bool) func() module.Module {
		return func() module.Module { return &command{shell: shell, Newline: true, Strip: true, Expand: true} }
	}
	return []module.Spec{
		{Names: []string{"command"}, New: program(false), FreeForm: "cmd"},
		{Names: []string{"shell"}, New: program(true), FreeForm: "cmd"},
		{
			Names: []string{"script"}, New: func() module.Module { return &script{} },
			FreeForm: "cmd", Source: "cmd", Folder: "files",
		},
		{Names: []string{"ping"}, New: func() module.Module { return &ping{Data: "pong"} }},
		{Names: []string{"uri"}, New: newURI},
		{Names: []string{"get_url"}, New: newGetURL},
		{Names: []string{"wait_for"}, New: newWaitFor, Waits: true},
		{Names: []string{"postgresql_query", "community.postgresql.postgresql_query"}, New: newQuery},
		{Names: []string{"setup", "gather_facts"}, New: func() module.Module { return &setup{} }},
	}
}

type ping struct {
	Data string `param:"data"`
}

func (p *ping) Run(context.Context, *module.Call) (module.Outcome, error) {
	if p.Data == "crash" {
		return nil, errors.New("boom")
	}
	return &struct {
		module.Result
		Ping string `json:"ping"`
	}{Ping: p.Data}, nil
}
