package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// pamdMark starts the second line of an edited file. It is the same as Ansible's, so that a file has only one.
const pamdMark = "# Updated by Ansible"

var (
	pamWord    = regexp.MustCompile(`\[(?:\\.|[^\]])*\]|\S+`)
	pamType    = regexp.MustCompile(`^-?(account|auth|password|session)$`)
	pamControl = regexp.MustCompile(`^(required|requisite|sufficient|optional|include|substack|definitive|` +
		`\[( ?(success|default|ignore|abort|incomplete|maxtries|[a-z]+_[a-z_]+)=(ignore|bad|die|ok|done|reset|\d+))+\])$`)
)

type pamd struct {
	Name       string      `param:"name,required"`
	Type       string      `param:"type,required"`
	Control    string      `param:"control,required"`
	Module     string      `param:"module_path,required"`
	NewType    string      `param:"new_type"`
	NewControl string      `param:"new_control"`
	NewModule  string      `param:"new_module_path"`
	Arguments  []string    `param:"module_arguments"`
	State      string      `param:"state" choices:"absent,after,args_absent,args_present,before,updated"`
	Dir        module.Path `param:"path"`
	Backup     bool        `param:"backup"`
}

type pamdResult struct {
	module.Result
	Count  int    `json:"change_count"`
	Backup string `json:"backupdest"`
}

// pamRule is what identifies a line of a PAM service. It is zero for comments and includes.
type pamRule struct{ kind, control, module string }

func parsePamLine(line string) (rule pamRule, args []string) {
	words := pamWord.FindAllString(line, -1)
	if len(words) < 3 || !pamType.MatchString(words[0]) {
		return pamRule{}, nil
	}
	return pamRule{words[0], strings.ReplaceAll(words[1], " = ", "="), words[2]}, words[3:]
}

func (r pamRule) formatLine(args []string) string {
	return strings.TrimSpace(fmt.Sprintf("%-11s%s %s %s", r.kind, r.control, r.module, strings.Join(args, " "))) + "\n"
}

func newPamd() module.Module { return &pamd{State: "updated", Dir: "/etc/pam.d"} }

func (m *pamd) newRule() pamRule {
	control := strings.ReplaceAll(cmp.Or(m.NewControl, m.Control), " = ", "=")
	return pamRule{cmp.Or(m.NewType, m.Type), control, cmp.Or(m.NewModule, m.Module)}
}

func (m *pamd) Validate() error {
	switch rule := m.newRule(); {
	case !pamType.MatchString(m.Type) || !pamType.MatchString(rule.kind):
		return errors.New("type and new_type must be account, auth, password or session, with an optional - before it")
	case m.NewControl != "" && !pamControl.MatchString(rule.control):
		return fmt.Errorf("new_control: %q is not a control that pam.conf(5) lists", m.NewControl)
	case strings.Contains(m.NewModule, "\n"):
		return errors.New("new_module_path: must not contain more than one line")
	case strings.HasPrefix(m.State, "args_") && m.Arguments == nil:
		return fmt.Errorf("state %q needs module_arguments", m.State)
	case (m.State == "before" || m.State == "after") && (m.NewType == "" || m.NewControl == "" || m.NewModule == ""):
		return fmt.Errorf("state %q needs new_type, new_control and new_module_path", m.State)
	}
	return nil
}

func (m *pamd) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	out, service := &pamdResult{}, m.Name
	if !path.IsAbs(service) {
		service = path.Join(string(m.Dir), service)
	}
	return out, withTarget(ctx, c, &out.Result, service, func(j job, name string) error {
		before, err := j.disk.ReadFile(ctx, name, maxEditSize)
		if err != nil {
			return err
		}
		var after string
		if after, out.Count = m.editService(splitLines(strings.TrimSuffix(string(before), "\n") + "\n")); out.Count == 0 {
			return nil
		}
		var written Written
		err = j.ensureContent(ctx, name, bytesContent([]byte(stampService(after))), Writing{Backup: m.Backup}, &written)
		out.Backup = written.BackupFile
		return err
	})
}

func stampService(text string) string {
	first, rest, _ := strings.Cut(text, "\n")
	if rest == "" {
		first, rest = "", text
	}
	if strings.HasPrefix(rest, pamdMark) {
		_, rest, _ = strings.Cut(rest, "\n")
	}
	return first + "\n" + pamdMark + time.Now().Format(" - 2006-01-02T15:04:05.000000\n") + rest
}

// editService returns the new file, with all rules aligned as Ansible does, and the number of changed rules.
func (m *pamd) editService(lines []string) (after string, count int) {
	for at, line := range lines {
		rule, args := parsePamLine(line)
		if rule != (pamRule{}) {
			line = rule.formatLine(args)
		}
		if rule == (pamRule{m.Type, m.Control, m.Module}) {
			if edited := m.editRule(lines, at); edited != line {
				line, count = edited, count+1
			}
		}
		after += line
	}
	return after, count
}

// editRule returns the lines that replace a matching rule.
func (m *pamd) editRule(lines []string, at int) string {
	rule, args := parsePamLine(lines[at])
	given := pamWord.FindAllString(strings.Join(m.Arguments, " "), -1)
	switch {
	case m.State == "absent":
		return ""
	case m.State == "before" && findNeighborRule(lines, at, -1) != m.newRule():
		return m.newRule().formatLine(given) + rule.formatLine(args)
	case m.State == "after" && findNeighborRule(lines, at, 1) != m.newRule():
		return rule.formatLine(args) + m.newRule().formatLine(given)
	case m.State == "args_absent":
		args = slices.DeleteFunc(args, func(arg string) bool { return slices.Contains(given, arg) })
	case m.State == "args_present":
		args = mergePamArgs(args, given)
	case m.State == "updated":
		if rule = m.newRule(); m.Arguments != nil {
			args = given
		}
	}
	return rule.formatLine(args)
}

func findNeighborRule(lines []string, at, step int) pamRule {
	for at += step; at >= 0 && at < len(lines); at += step {
		if line := strings.TrimSpace(lines[at]); line != "" && line[0] != '#' {
			rule, _ := parsePamLine(line)
			return rule
		}
	}
	return pamRule{}
}

// mergePamArgs adds arguments. One of the form key=value replaces that key's old value.
func mergePamArgs(args, given []string) []string {
	for _, arg := range given {
		key := strings.SplitAfter(arg, "=")[0]
		if at := slices.IndexFunc(args, func(old string) bool { return strings.SplitAfter(old, "=")[0] == key }); at >= 0 {
			args[at] = arg
		} else {
			args = append(args, arg)
		}
	}
	return args
}
