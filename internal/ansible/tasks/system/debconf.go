package system

import (
	"context"
	"errors"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
)

type debconf struct {
	Name     string     `param:"name|pkg,required"`
	Question string     `param:"question|selection|setting"`
	Type     string     `param:"vtype" choices:"boolean,error,multiselect,note,password,seen,select,string,text,title"`
	Value    *yaml.Node `param:"value|answer"`
	Unseen   bool       `param:"unseen"`
}

type debconfResult struct {
	module.Result
	Current  map[string]string `json:"current"`
	Previous map[string]string `json:"previous,omitempty"`
}

func (m *debconf) Validate() error {
	switch {
	case (m.Question == "") != (m.Type == "") || (m.Question == "") != (m.Value == nil):
		return errors.New(`debconf needs all or none of the parameters "question", "vtype" and "value"`)
	case m.Name == "" || m.Name[0] == '-' || strings.ContainsAny(m.Name+m.Question, " \t\n"):
		return errors.New(`"name" must be one package, and "question" one word, such as postfix/mailname`)
	case m.Value != nil && strings.Contains(strings.TrimRight(m.formatAnswer(), "\n"), "\n"):
		return errors.New(`"value" must be one line: debconf would read the next as another selection`)
	}
	return nil
}

func (m *debconf) formatAnswer() string {
	switch {
	case m.Type == "boolean":
		return strings.ToLower(m.Value.Value)
	case m.Type == "multiselect" && m.Value.Kind == yaml.SequenceNode:
		return lists.Join(m.Value.Content, ", ", func(choice *yaml.Node) string { return choice.Value })
	}
	return jinja.Str(m.Value)
}

func sortChoices(answer string) string {
	choices := strings.Split(answer, ",")
	for at, choice := range choices {
		choices[at] = strings.TrimSpace(choice)
	}
	slices.Sort(choices)
	return strings.Join(choices, ", ")
}

func (m *debconf) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	shown, err := commandOutput(ctx, c, "debconf-show", m.Name)
	if err != nil {
		return nil, err
	}
	r := &debconfResult{Current: map[string]string{}}
	for _, line := range lists.Lines(shown) {
		question, answer, _ := strings.Cut(line, ":")
		r.Current[strings.Trim(question, "* ")] = strings.TrimSpace(answer)
	}
	if m.Question == "" {
		return r, nil
	}
	former, known := r.Current[m.Question]
	answer := strings.TrimSpace(m.formatAnswer())
	if known && m.Type == "multiselect" && !value.IsText(m.Value) { // as in Ansible, only a first answer keeps its order
		answer = sortChoices(answer)
	}
	if m.Type == "password" {
		c.Hide(answer)
	}
	if known && m.readAnswer(ctx, c, former) == answer {
		return r, nil
	}
	r.Current, r.Previous = map[string]string{m.Question: answer}, map[string]string{m.Question: former}
	set := newCommand(c, appendIf([]string{"debconf-set-selections"}, m.Unseen, "-u")...)
	set.Stdin = []byte(strings.Join([]string{m.Name, m.Question, m.Type, answer}, " ") + "\n")
	change := commandChange(m.Question+" set", set)
	if m.Type != "password" {
		change.Before, change.After = []byte(former+"\n"), []byte(answer+"\n")
	}
	return r, c.Make(ctx, &r.Result, change)
}

// readAnswer returns the present answer in the form in which it is compared. shown is what debconf-show prints for it.
func (m *debconf) readAnswer(ctx context.Context, c *module.Call, shown string) string {
	switch {
	case m.Type == "boolean":
		return strings.ToLower(shown)
	case m.Type == "multiselect" && !value.IsText(m.Value):
		return sortChoices(shown)
	case m.Type != "password":
		return shown
	}
	// Unlike debconf-get-selections, which Ansible uses, this program needs no further package.
	get := newCommand(c, "debconf-communicate", m.Name)
	get.Stdin = []byte("GET " + m.Question + "\n")
	result, err := c.Host.Exec(ctx, get)
	if err != nil {
		return shown // setting it reports the error
	}
	return strings.TrimSpace(strings.TrimPrefix(string(result.Stdout), "0"))
}
