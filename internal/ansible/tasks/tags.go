package tasks

import "slices"

// Tags with a meaning of their own, as Ansible has them.
const (
	TagAlways   = "always"
	TagNever    = "never"
	TagTagged   = "tagged"
	TagUntagged = "untagged"
	TagAll      = "all"
)

// Selection is --tags and --skip-tags.
type Selection struct{ Only, Skip []string }

// Selects reports whether something with these tags runs.
func (s Selection) Selects(tags []string) bool {
	if len(s.Only) == 0 {
		s.Only = []string{TagAll}
	}
	return s.wanted(tags) && !s.skipped(tags)
}

// Reaches reports whether a task, or one of a block, runs. A flush of handlers counts for nothing.
func (s Selection) Reaches(t *Task, inherited []string) bool {
	tags := slices.Concat(inherited, t.Tags)
	if t.Module != "" {
		return t.Module != Meta && s.Selects(tags)
	}
	return slices.ContainsFunc(t.Children(), func(inner *Task) bool { return s.Reaches(inner, tags) })
}

func (s Selection) wanted(tags []string) bool {
	if overlap(tags, append([]string{TagAlways}, s.Only...)) {
		return true
	}
	everything := slices.Contains(s.Only, TagAll) || len(tags) > 0 && slices.Contains(s.Only, TagTagged)
	return everything && !slices.Contains(tags, TagNever)
}

func (s Selection) skipped(tags []string) bool {
	if slices.Contains(s.Skip, TagAll) {
		return !slices.Contains(tags, TagAlways) || slices.Contains(s.Skip, TagAlways)
	}
	return overlap(tags, s.Skip) || len(tags) > 0 && slices.Contains(s.Skip, TagTagged)
}

func overlap(tags, named []string) bool {
	if len(tags) == 0 {
		tags = []string{TagUntagged}
	}
	return slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(named, tag) })
}
