package advice

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
)

func TestFormatFindsTheCommandsOfItsFormat(t *testing.T) {
	refusal := Errorf("it is down").Next("run `pgrun status`")
	for _, c := range []struct{ got, want Text }{
		{Format("set `a: %d`, then run `pgrun site.yml`.", 1), Say("set `a: 1`, then ").Run("site.yml").Say(".")},
		{Format("run `pgrun x.yml -e to=%s -l %[1]s`", "a b"), Run("x.yml", "-e", "to=a b", "-l", "a b")},
		{Format("run `rm %s` on %s", "x", "db1"), RunOn("db1", "rm x")},
		{Format("see `sudo du` on each host"), Say("see ").CommandOn("", "sudo du").Say(" on each host")},
		{Format("run `pgrun logs | less`"), RunOn("", "pgrun logs | less")},
		{Format("%q, %3d%%, or %s", "a", 5, Run("b")), Say(`"a",   5%, or `).Run("b")},
		{Format("%v", fmt.Errorf("db1: %w.", refusal)), Say("db1: it is down: ").Run("status").Say(".")},
		{From(errors.Join(refusal, errors.New("too"))).What, Say("it is down: ").Run("status").Say("\ntoo")},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("got %#v, want %#v", c.got, c.want)
		}
	}
}

func TestNoValueBecomesOrChangesACommand(t *testing.T) {
	pieces := []string{"run ", "`", "pgrun stop.yml", " on db1", "; ", ": ", "%s", markStart + "0" + markEnd, " ", "'",
		"\n"}
	random := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		name := "x"
		for range random.IntN(8) {
			name += pieces[random.IntN(len(pieces))]
		}
		p := From(fmt.Errorf("%s: %w", name, Errorf("%s: %w", name, errors.New(name)).Because("%s", name).
			Next("as %s, run `pgrun x.yml -e %[1]s`", name)))
		want := []Text{Say("as "+name+", ").Run("x.yml", "-e", name)}
		if p.Describe().HasCommand() || !reflect.DeepEqual(p.Steps, want) {
			t.Fatalf("%q gives %#v", name, p)
		}
	}
}

func TestAHintReplacesOnlyAHint(t *testing.T) {
	cause := errors.New("full")
	for want, p := range map[string]*Problem{
		"full|b":          From(From(cause).Hint(Say("a"))).Hint(Say("b")),
		"x: full|a":       From(fmt.Errorf("x: %w", From(cause).Hint(Say("a")))),
		"full: a; b|a; b": From(cause).Next("a").Hint(Say("b")),
		"full: b|b":       KindRefused.Wrap(cause).Hint(Say("b")),
	} {
		if got := p.Error() + "|" + p.Advice().String(); got != want || !errors.Is(p, cause) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
