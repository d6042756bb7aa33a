package config_test

import (
	"testing"

	"github.com/pgrun/pgrun/config"
)

type typed struct {
	Required bool    `yaml:"required"`
	Version  int     `yaml:"version"`
	Ratio    float64 `yaml:"ratio"`
	Mode     string  `yaml:"mode" config:"onoff"`
	Name     string  `yaml:"name"`
}

func TestValuesAsUsersOfAnsibleWriteThem(t *testing.T) {
	for text, want := range map[string]typed{
		"required: yes": {Required: true}, "required: On": {Required: true}, `required: "true"`: {Required: true},
		"required: 1": {Required: true}, "required: no": {}, "required: OFF": {},
		`version: "17"`: {Version: 17}, "version: '-1'": {Version: -1}, `ratio: "0.5"`: {Ratio: 0.5},
		"mode: true": {Mode: "on"}, "mode: yes": {Mode: "on"}, `mode: "True"`: {Mode: "on"}, "mode: on": {Mode: "on"},
		"mode: false": {Mode: "off"}, "mode: No": {Mode: "off"}, "mode: quorum": {Mode: "quorum"}, "mode:": {},
		"name: yes": {Name: "yes"},
	} {
		var files config.Files
		var problems config.Problems
		var here, onHost typed
		n := files.Parse("f.yml", []byte(text), &problems)
		config.Decode(&files, n, &here, "role", &problems)
		sent, err := config.Encode(n)
		problems.Absorb(err)
		problems.Absorb(config.DecodeText(sent, &onHost))
		if err := problems.Err(); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if here != want || onHost != want {
			t.Errorf("%s: %+v, on the host %+v, want %+v", text, here, onHost, want)
		}
	}
}
