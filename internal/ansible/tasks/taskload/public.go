package taskload

import "slices"

// TaskTags implements playbooks.Library.
func (l *Library) TaskTags() []string { return slices.Clone(l.Tags) }

// LibraryOf returns the value behind a playbooks.Library, or nil.
func LibraryOf(public interface{ TaskTags() []string }) *Library {
	library, _ := public.(*Library)
	return library
}

// PlayOf returns the value behind a playbooks.Tasks, or nil.
func PlayOf(public interface{ Steps() int }) *Play {
	play, _ := public.(*Play)
	return play
}
