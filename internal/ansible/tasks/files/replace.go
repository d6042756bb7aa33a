package files

import (
	"cmp"
	"context"
	"fmt"
	"regexp"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
)

type replace struct {
	editing
	Regexp   string `param:"regexp,required"`
	Replace  string `param:"replace"`
	After    string `param:"after"`
	Before   string `param:"before"`
	Encoding string `param:"encoding" choices:"utf-8,UTF-8,utf8"`
}

func (m *replace) Validate() error {
	_, _, _, err := m.patterns()
	return err
}

// patterns returns what finds the part of the file, what finds the matches in it, and their template.
func (m *replace) patterns() (section, re *regexp.Regexp, template string, err error) {
	between := "(?P<subsection>.*)"
	if m.After != "" && m.Before != "" {
		between = "(?P<subsection>.*?)"
	}
	end := `(?:\n?\z)`
	if multiline.MatchString(m.After) {
		end = "$"
	}
	section, sectionErr := compile("(?s)"+m.After+between+m.Before, end)
	re, err = compile("(?m)"+m.Regexp, "$")
	if err := cmp.Or(sectionErr, err); err != nil {
		return nil, nil, "", err
	}
	template, err = replacement(re, m.Replace)
	return section, re, template, err
}

func (m *replace) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	section, re, template, err := m.patterns()
	if err != nil {
		return nil, err
	}
	return m.edit(ctx, c, &edited{RC: new(0)}, false, func(before string, _ bool) (string, string, bool, error) {
		span := section.FindStringSubmatchIndex(before)
		at := 2 * section.SubexpIndex("subsection")
		if span == nil || span[at] < 0 {
			return before, "Pattern for before/after params did not match the given file", true, nil
		}
		part := before[span[at]:span[at+1]]
		after := before[:span[at]] + re.ReplaceAllString(part, template) + before[span[at+1]:]
		if after == before {
			return before, "", true, nil
		}
		return after, fmt.Sprintf("%d replacements made", len(re.FindAllStringIndex(part, -1))), true, nil
	})
}
