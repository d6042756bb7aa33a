package variables

import (
	"sync"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
)

// Templates caches parsed templates. The zero value is ready for concurrent use. A nil *Templates caches nothing.
type Templates struct {
	mu     sync.Mutex
	parsed map[cacheKey]*jinja.Template
}

type cacheKey struct {
	text    string
	options jinja.Options
}

// Parse is like jinja.Parse, but caches the result.
func (c *Templates) Parse(text string, o jinja.Options) (*jinja.Template, error) {
	if c == nil {
		return jinja.Parse(text, o)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t, ok := c.parsed[cacheKey{text, o}]; ok {
		return t, nil
	}
	t, err := jinja.Parse(text, o)
	if err != nil {
		return nil, err
	}
	if c.parsed == nil {
		c.parsed = map[cacheKey]*jinja.Template{}
	}
	c.parsed[cacheKey{text, o}] = t
	return t, nil
}
