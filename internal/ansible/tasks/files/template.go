package files

import (
	"context"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
)

type template struct {
	copyParams
	Src          string `param:"src,required"`
	TrimBlocks   bool   `param:"trim_blocks"`
	LstripBlocks bool   `param:"lstrip_blocks"`
}

func (m *template) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	source, err := c.Sources.Find(m.Src)
	if err != nil {
		return nil, err
	}
	options := jinja.Options{Form: jinja.InFile, KeepBlocks: !m.TrimBlocks, LstripBlocks: m.LstripBlocks}
	rendered, err := c.Sources.Render(source, options)
	if err != nil {
		return nil, err
	}
	from := sourceFile{bytesContent([]byte(rendered)), source.Path, source.Mode}
	if from.secret = source.Vaulted; from.secret {
		c.Hide(rendered)
	}
	out := &copyResult{}
	return runJob(c, out, func(j job) error { return m.copySingle(ctx, j, from, out) })
}
