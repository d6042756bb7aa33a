package startcheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// YAML describes the file of a service that has no validator.
type YAML struct {
	Required []string // top-level keys
	Integers []string // top-level keys, where present
}

var lineNumber = regexp.MustCompile(`line \d+`)

// Parse is a Service.Parse. Like the services, it accepts a repeated key.
func (y YAML) Parse(_ context.Context, _ modules.Reader, text string) error {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		return fmt.Errorf("%s is not valid YAML", cmp.Or(lineNumber.FindString(err.Error()), "it"))
	}
	values := map[string]*yaml.Node{}
	if len(document.Content) > 0 && document.Content[0].Kind == yaml.MappingNode {
		for pair := range slices.Chunk(document.Content[0].Content, 2) {
			values[pair[0].Value] = pair[1]
		}
	}
	for _, key := range y.Required {
		if values[key] == nil {
			return fmt.Errorf("the key %s is missing", key)
		}
	}
	for _, key := range y.Integers {
		if value := values[key]; value != nil && value.ShortTag() == "!!str" {
			return fmt.Errorf("%s in line %d is not a number", key, value.Line)
		}
	}
	return nil
}

// Setting is a line of an INI file.
type Setting struct {
	Line        int
	Name, Value string
}

// ParseINI checks the syntax of an INI file, and returns the settings of a section that it must have.
func ParseINI(text, wanted string) (settings []Setting, _ error) {
	var section string
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		name, value, isSetting := strings.Cut(line, "=")
		switch {
		case line == "" || line[0] == '#' || line[0] == ';' || strings.HasPrefix(line, "%include"):
		case line[0] == '[' && strings.Contains(line, "]"):
			section, _, _ = strings.Cut(line[1:], "]")
		case !isSetting || name == "" || section == "":
			return nil, fmt.Errorf("line %d has a syntax error", i+1)
		case section == wanted:
			settings = append(settings, Setting{i + 1, strings.TrimSpace(name), strings.TrimSpace(value)})
		}
	}
	if len(settings) == 0 {
		return nil, fmt.Errorf("the section [%s] is missing", wanted)
	}
	return settings, nil
}
