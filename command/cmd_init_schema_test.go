package command

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/command/internal/schema/schematest"
)

func TestInitWritesWhatItsSchemaAccepts(t *testing.T) {
	topology := func(name string, size int) string {
		var hosts []string
		for i := range size {
			hosts = append(hosts, fmt.Sprint("10.1.0.", 10+i))
		}
		return "--topology " + name + " --hosts " + strings.Join(hosts, ",")
	}
	const shared = " --address 10.1.0.100"
	for flags, want := range map[string]int{
		"": 1, "--hardened": 1, "--from " + sourceLogin + serveSource(t, goodServer): 1,
		topology("bare-minimum", 3): 1, topology("simple", 5): 1, topology("reference", 5) + shared: 1,
		topology("production", 7) + shared: 1, topology("nine-node", 9) + shared: 1,
		"--topology aws --hardened --regions " + threeRegions: 4, "--topology aws --regions " + withStandby: 6,
	} {
		dir, out, code := initIn(t, nil, strings.Fields(flags)...)
		if code != 0 {
			t.Fatalf("%s: %s", flags, out)
		}
		files := 0
		err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && filepath.Ext(path) == ".yml" && entry.Name() != "aws_ec2.yml" { // that configures a plugin
				files++
				schematest.WantValid(t, path)
			}
			return err
		})
		if err != nil || files != want {
			t.Errorf("%s: %d files were checked, not %d: %v", flags, files, want, err)
		}
	}
}
