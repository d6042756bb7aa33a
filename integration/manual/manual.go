// Package manual finds the commands of the manual that tests run, and writes their output into its pages.
package manual

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

// Task is a section of a page, from one second-level heading to the next.
type Task struct {
	Page, Title, Text string
}

var item = regexp.MustCompile(`(?m)^[0-9]+\. \[(.+)\]\((.+\.md)#.+\)$`)

// Tasks returns the sections in the numbered list of the manual's index. Each depends on the earlier ones.
func Tasks(docs fs.FS) ([]Task, error) {
	list, err := fs.ReadFile(docs, "README.md")
	if err != nil {
		return nil, err
	}
	var tasks []Task
	for _, link := range item.FindAllStringSubmatch(string(list), -1) {
		title, page := link[1], link[2]
		content, err := fs.ReadFile(docs, page)
		if err != nil {
			return nil, err
		}
		_, rest, found := strings.Cut(string(content), "\n## "+title+"\n")
		if !found {
			return nil, fmt.Errorf("README.md lists %q, but %s has no such section", title, page)
		}
		text, _, _ := strings.Cut(rest, "\n## ")
		tasks = append(tasks, Task{Page: page, Title: title, Text: text})
	}
	if len(tasks) == 0 {
		return nil, errors.New("README.md lists no sections")
	}
	return tasks, nil
}
