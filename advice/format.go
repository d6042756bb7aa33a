package advice

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Format is fmt.Sprintf for a text with commands. The format is a constant, in which a command stands in backticks:
//
//	advice.Format("to copy it again, run `pgrun reinit.yml -e host=%s`", host)
//	advice.Format("run `sudo systemctl stop %s` on %s", unit, host)
//
// Backticks are a command if they follow "run" or a colon, or begin with pgrun, sudo, systemctl or journalctl. Only the
// format is looked at, so a value never becomes a command. In a command of pgrun a value stays within one argument; in
// any other, the caller quotes it. A value that is a Text, a Problem or an error keeps its own commands.
func Format(format string, args ...any) Text {
	if false {
		_ = fmt.Sprintf(format, args...) // makes go vet check the callers
	}
	return expand(format, args)
}

// values are the formatted arguments. While the commands are located, a mark with its index stands for each.
type values []Text

const markStart, markEnd = "\uE000", "\uE001"

var (
	mark = regexp.MustCompile(markStart + `(\d+)` + markEnd)
	// backticks matches what may be a command, and the host after it.
	backticks = regexp.MustCompile("`([^`]+)`(?: on (" + markStart + `\d+` + markEnd + "))?")
	lead      = regexp.MustCompile("(\\b[Rr]un |: )$")
	program   = regexp.MustCompile("^(pgrun|sudo|systemctl|journalctl) ")
)

func expand(format string, args []any) (text Text) {
	var v values
	slots := make([]any, len(args))
	for i, arg := range args {
		slots[i] = slot{arg, &v}
	}
	template, done := fmt.Errorf(format, slots...).Error(), 0 // Sprintf lacks %w
	for _, at := range backticks.FindAllStringSubmatchIndex(template, -1) {
		before, line := template[done:at[0]], template[at[2]:at[3]]
		if !lead.MatchString(before) && !program.MatchString(line) {
			continue
		}
		command, end := v.makeCommand(line), at[3]+len("`")
		if command.Shell != "" && at[4] >= 0 {
			command.Host, end = v.fill(template[at[4]:at[5]]).String(), at[1]
		}
		text, done = text.Add(v.fill(before)).Add(Text{command}), end
	}
	return text.Add(v.fill(template[done:]))
}

// makeCommand leaves a line of pgrun to the shell if it has more than plain arguments.
func (v values) makeCommand(line string) (command Part) {
	args, isOwn := strings.CutPrefix(line, "pgrun ")
	if !isOwn || strings.ContainsAny(args, `|&;<>()$~\'"`) {
		return Part{Shell: v.fill(line).String()}
	}
	for arg := range strings.FieldsSeq(args) {
		command.Args = append(command.Args, v.fill(arg).String())
	}
	return command
}

// fill replaces the marks in a piece of the template.
func (v values) fill(piece string) (text Text) {
	done := 0
	for _, at := range mark.FindAllStringSubmatchIndex(piece, -1) {
		if i, err := strconv.Atoi(piece[at[2]:at[3]]); err == nil && i < len(v) {
			text, done = text.Say(piece[done:at[0]]).Add(v[i]), at[1]
		}
	}
	return text.Say(piece[done:])
}

// slot is an argument of Format. It is an error so that %w takes it.
type slot struct {
	arg    any
	values *values
}

func (s slot) Error() string { return fmt.Sprint(s.arg) }

func (s slot) Format(out fmt.State, verb rune) {
	directive := fmt.FormatString(out, verb)
	value := Say(fmt.Sprintf(directive, s.arg))
	if directive == "%s" || directive == "%v" {
		switch arg := s.arg.(type) {
		case Text:
			value = arg
		case error:
			value = From(arg).message()
		case interface{ Text() Text }:
			value = arg.Text()
		}
	}
	fmt.Fprint(out, markStart, len(*s.values), markEnd)
	*s.values = append(*s.values, value)
}
