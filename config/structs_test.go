package config_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/config"
)

type spelled struct {
	Delay    time.Duration `yaml:"delay"`
	Folder   string        `yaml:"folder" config:"folder"`
	Provider string        `yaml:"provider" config:"lower"`
	Locale   string        `yaml:"locale" elsewhere:"lc_collate lc_ctype"`
	Count    int           `yaml:"count" excludes:"delay"`
}

func decodeSpelled(text string) (spelled, error) {
	var files config.Files
	var problems config.Problems
	var got spelled
	config.Decode(&files, files.Parse("f.yml", []byte(text), &problems), &got, "role", &problems)
	return got, problems.Err()
}

func TestValuesAsDBAsWriteThem(t *testing.T) {
	for text, want := range map[string]spelled{
		"delay: 5min": {Delay: 5 * time.Minute}, "delay: 1 h": {Delay: time.Hour}, "delay: 1.5d": {Delay: 36 * time.Hour},
		"delay: 1h30m": {Delay: 90 * time.Minute}, "delay: 20ms": {Delay: 20 * time.Millisecond},
		"folder: /mnt/wal/": {Folder: "/mnt/wal"}, "folder: /": {Folder: "/"}, "provider: ICU": {Provider: "icu"},
		"{count: 2, delay: null}": {Count: 2}, "{count: null, delay: 1h}": {Delay: time.Hour},
	} {
		got, err := decodeSpelled(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if got != want {
			t.Errorf("%s: %+v, want %+v", text, got, want)
		}
	}
}

func TestOtherSpellingsAreRefusedWithTheRightOne(t *testing.T) {
	for text, want := range map[string]string{
		"lc_ctype: C": `did you mean "locale"`, "delay: 1 week": "30s, 5m, 1h", "delay: 999999999d": "30s, 5m, 1h",
		"count: 2\ndelay: 1h": "role.count: cannot be combined with delay (f.yml:2",
	} {
		_, err := decodeSpelled(text)
		if err == nil {
			t.Fatalf("%s is taken", text)
		}
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
