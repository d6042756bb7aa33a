package files

import (
	"cmp"
	"context"
	"fmt"
	"regexp"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
)

type replace struct {
	editParams
	Regexp   string `param:"regexp,required"`
	Replace  string `param:"replace"`
	After    string `param:"after"`
	Before   string `param:"before"`
	Encoding string `param:"encoding" choices:"utf-8,UTF-8,utf8"`
}

func (m *replace) Validate() error {
	_, _, _, err := m.compilePatterns()
	return err
}

// compilePatterns returns three things: a regexp that finds the section between the parameters "after" and "before",
// the regexp to replace within that section, and the replacement template.
func (m *replace) compilePatterns() (section, re *regexp.Regexp, template string, err error) {
	between := "(?P<subsection>.*)"
	if m.After != "" && m.Before != "" {
		between = "(?P<subsection>.*?)"
	}
	end := `(?:\n?\z)`
	if multiline.MatchString(m.After) {
		end = "$"
	}
	section, sectionErr := compilePython("(?s)"+m.After+between+m.Before, end)
	re, err = compilePython("(?m)"+m.Regexp, "$")
	if err := cmp.Or(sectionErr, err); err != nil {
		return nil, nil, "", err
	}
	template, err = convertReplacement(re, m.Replace)
	return section, re, template, err
}

func (m *replace) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	section, re, template, err := m.compilePatterns()
	if err != nil {
		return nil, err
	}
	return m.editFile(ctx, c, &editResult{RC: new(0)}, false, func(before string, _ bool) (string, string, bool, error) {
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
