package variables

import (
	"sync"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
)

// Templates keeps what was parsed. The zero value is ready to use, also by several goroutines; nil keeps nothing.
type Templates struct {
	mu     sync.Mutex
	parsed map[source]*jinja.Template
}

type source struct {
	text    string
	options jinja.Options
}

// Parse is jinja.Parse, once for each text.
func (c *Templates) Parse(text string, o jinja.Options) (*jinja.Template, error) {
	if c == nil {
		return jinja.Parse(text, o)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t, ok := c.parsed[source{text, o}]; ok {
		return t, nil
	}
	t, err := jinja.Parse(text, o)
	if err != nil {
		return nil, err
	}
	if c.parsed == nil {
		c.parsed = map[source]*jinja.Template{}
	}
	c.parsed[source{text, o}] = t
	return t, nil
}
