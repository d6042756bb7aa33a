package main

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
)

func TestReferenceIsFresh(t *testing.T) {
	want, err := renderReference("../..", roles.Registry())
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range want {
		got, err := os.ReadFile("../" + name)
		if err != nil {
			t.Fatalf("%v: run `make generate`", err)
		}
		if string(got) != text {
			t.Errorf("docs/%s is out of date: run `make generate`", name)
		}
	}
	files, err := os.ReadDir("../" + rolesDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if name := rolesDir + "/" + file.Name(); want[name] == "" {
			t.Errorf("docs/%s is the page of no role: remove it", name)
		}
	}
}

type demo struct {
	bare
	Port     int               `yaml:"port"`
	Password config.Secret     `yaml:"password"`
	Networks []netip.Prefix    `yaml:"networks"`
	Wait     time.Duration     `yaml:"wait"`
	Fast     *bool             `yaml:"fast"`
	Owners   []owner           `yaml:"owners"`
	Tags     map[string]string `yaml:"tags"`
	Limits   limits            `yaml:"limits"`
}

type bare struct{}

func (bare) Validate(*runner.View) {}

func (bare) Apply(context.Context, *runner.Target) error { return nil }

type owner struct {
	Name string `yaml:"name"`
}

type limits struct {
	Files int `yaml:"files"`
}

// fakeComments returns comments for the types above, because the generator does not parse test files.
func fakeComments(names ...string) *commentIndex {
	found := map[string]string{}
	for _, name := range names {
		found[name] = "What " + name + " is for.\n"
	}
	return &commentIndex{parsed: map[string]map[string]string{module + "docs/generate": found, "main": found}}
}

func TestKeys(t *testing.T) {
	p := page{comments: fakeComments("demo.Port", "demo.Password", "demo.Networks", "demo.Wait", "demo.Fast",
		"demo.Owners", "demo.Tags", "demo.Limits", "owner.Name", "limits.Files")}
	role := &demo{Port: 5432, Wait: time.Hour, Tags: map[string]string{"a": "b"}, Limits: limits{Files: 7}}
	if err := p.writeRole(runner.Entry{Name: "demo", New: func() runner.Role { return role },
		Reads: []string{"cluster"}}); err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/demo.md")
	if err != nil {
		t.Fatal(err)
	}
	if p.String() != string(want) {
		t.Errorf("the reference is\n%s", p.String())
	}
}

func TestCommentsThatCannotBeShownAreRefused(t *testing.T) {
	type wrong struct {
		bare
		MaxLag int `yaml:"max_lag"`
	}
	for text, want := range map[string]string{"": "MaxLag has no comment", "MaxLag is the most.\n": "names the field"} {
		p := page{comments: &commentIndex{parsed: map[string]map[string]string{module +
			"docs/generate": {"wrong.MaxLag": text}}}}
		err := p.writeRole(runner.Entry{Name: "wrong", New: func() runner.Role { return &wrong{} }})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: the error is %v", text, err)
		}
	}
}
