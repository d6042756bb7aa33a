package modules

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// foresee returns dpkg's status file with the packages that are new, so that check mode
// names each of them once, although several roles ask for it. The version is left out
// where apt decides it.
func (p *plan) foresee(ctx context.Context, r Reader) (Foreseen, error) {
	status, err := r.ReadFile(ctx, statusPath, 4*MaxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Foreseen{}, err
	}
	text := strings.Builder{}
	text.Write(status)
	for _, l := range p.lacks {
		if !l.isNew() {
			continue
		}
		name, version, _ := strings.Cut(l.after, " ")
		selection := "install"
		if slices.Contains(p.hold, name) {
			selection = "hold"
		}
		name, _, _ = strings.Cut(name, ":")
		fmt.Fprintf(&text, "\nPackage: %s\nStatus: %s ok installed\nVersion: %s\n", name, selection, strings.TrimSuffix(version, "*"))
	}
	return Foreseen{Files: map[string]Content{statusPath: {Path: statusPath, Data: []byte(text.String())}}}, nil
}
