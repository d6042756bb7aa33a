package tasks

import "slices"

// Ansible's special tags.
const (
	TagAlways   = "always"
	TagNever    = "never"
	TagTagged   = "tagged"
	TagUntagged = "untagged"
	TagAll      = "all"
)

// Selection holds the values of --tags and --skip-tags.
type Selection struct{ Only, Skip []string }

// Selects reports whether a task with these tags should run.
func (s Selection) Selects(tags []string) bool {
	if len(s.Only) == 0 {
		s.Only = []string{TagAll}
	}
	return s.isWanted(tags) && !s.isSkipped(tags)
}

// Reaches reports whether the tags select t or any task nested in t. It ignores meta tasks, such as handler flushes.
func (s Selection) Reaches(t *Task, inherited []string) bool {
	tags := slices.Concat(inherited, t.Tags)
	if t.Module != "" {
		return t.Module != Meta && s.Selects(tags)
	}
	return slices.ContainsFunc(t.Children(), func(inner *Task) bool { return s.Reaches(inner, tags) })
}

func (s Selection) isWanted(tags []string) bool {
	if hasAnyTag(tags, append([]string{TagAlways}, s.Only...)) {
		return true
	}
	everything := slices.Contains(s.Only, TagAll) || len(tags) > 0 && slices.Contains(s.Only, TagTagged)
	return everything && !slices.Contains(tags, TagNever)
}

func (s Selection) isSkipped(tags []string) bool {
	if slices.Contains(s.Skip, TagAll) {
		return !slices.Contains(tags, TagAlways) || slices.Contains(s.Skip, TagAlways)
	}
	return hasAnyTag(tags, s.Skip) || len(tags) > 0 && slices.Contains(s.Skip, TagTagged)
}

func hasAnyTag(tags, named []string) bool {
	if len(tags) == 0 {
		tags = []string{TagUntagged}
	}
	return slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(named, tag) })
}
