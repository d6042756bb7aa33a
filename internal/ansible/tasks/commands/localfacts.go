package commands

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/modules"
)

const localFactsDir = "/etc/ansible/facts.d"

// readLocalFacts returns ansible_local. As in Ansible, a file that fails gives its error as the fact.
func readLocalFacts(ctx context.Context, c *module.Call) *yaml.Node {
	all := value.Map()
	names, _ := c.Host.ReadDir(ctx, localFactsDir) // most hosts lack it
	for _, file := range names {
		name, isFact := strings.CutSuffix(file, ".fact")
		if !isFact || strings.HasPrefix(file, ".") {
			continue
		}
		fact, err := readLocalFact(ctx, c.Host, localFactsDir+"/"+file)
		if err != nil {
			fact = value.Text(fmt.Sprintf("%s/%s gives no facts: %v", localFactsDir, file, err))
			c.Warn(fact.Value)
		}
		value.Set(all, name, fact)
	}
	return all
}

func readLocalFact(ctx context.Context, h modules.Host, file string) (*yaml.Node, error) {
	argv := []string{file}
	if _, err := h.Exec(ctx, modules.Command{Argv: []string{"test", "-x", file}}); err != nil {
		argv = []string{"cat", file}
	}
	output, err := h.Exec(ctx, modules.Command{Argv: argv})
	if err != nil {
		return nil, err
	}
	if fact, err := value.FromJSON(output.Stdout); err == nil {
		if !utf8.Valid(output.Stdout) {
			return nil, value.ErrNotUTF8
		}
		return fact, nil
	}
	return parseINIFacts(string(output.Stdout))
}

func parseINIFacts(text string) (*yaml.Node, error) {
	sections := value.Map()
	var section *yaml.Node
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		switch at := strings.IndexAny(line, "=:"); {
		case line == "", line[0] == '#', line[0] == ';':
		case line[0] == '[':
			section = value.Map()
			value.Set(sections, strings.Trim(line, "[]"), section)
		case section == nil, at < 1:
			return nil, errors.New("it is neither JSON nor INI")
		default:
			value.Set(section, strings.ToLower(strings.TrimSpace(line[:at])), value.Text(strings.TrimSpace(line[at+1:])))
		}
	}
	return sections, nil
}
