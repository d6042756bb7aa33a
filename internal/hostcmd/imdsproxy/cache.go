package imdsproxy

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/pgrun/pgrun/internal/aws"
)

const (
	// pgBackRest asks anew before each request to S3 once five minutes are left. The time until
	// then lets archiving outlast a failure of STS.
	renewBefore = 30 * time.Minute
	assumeFor   = 10 * time.Second
	// After a failure STS is left alone for so long: any user can ask, as often as they like.
	restFor = 10 * time.Second
)

// cached is the content of the cache.
type cached struct {
	Role string
	aws.Temporary
}

// credentials returns those of the cache, renewed if that is due and possible.
func (p *Proxy) credentials() (aws.Temporary, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.read()
	if time.Until(known.Expiration) > renewBefore {
		return known, nil
	}
	if time.Since(p.failed) > restFor {
		ctx, cancel := context.WithTimeout(context.Background(), assumeFor)
		defer cancel()
		fresh, err := p.Assume(ctx, p.Role)
		if err == nil {
			p.write(fresh)
			return fresh, nil
		}
		p.failed, p.failure = time.Now(), err
		fmt.Fprintln(p.Log, err)
	}
	if time.Until(known.Expiration) > time.Minute {
		return known, nil
	}
	return aws.Temporary{}, p.failure
}

// read returns nothing for a cache that is missing, cut short or of another role.
func (p *Proxy) read() aws.Temporary {
	var known cached
	text, _ := os.ReadFile(p.Cache)
	if json.Unmarshal(text, &known) != nil || known.Role != p.Role {
		return aws.Temporary{}
	}
	return known.Temporary
}

func (p *Proxy) write(fresh aws.Temporary) {
	text, _ := json.Marshal(cached{p.Role, fresh}) // texts and a time
	if err := os.WriteFile(p.Cache, text, 0o600); err != nil {
		fmt.Fprintln(p.Log, "the credentials are not cached:", err)
	}
}
