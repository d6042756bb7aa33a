package aws

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
)

// Defaults say as whom and where secrets are read.
type Defaults struct {
	Options
	Regions    []string // of the inventory, in its order
	OnInstance bool     // this runs on a host of the inventory, which reads in its own region
}

// Stores reads secrets for one run. It opens its session when the first one is needed.
type Stores struct {
	Defaults func() Defaults

	mu      sync.Mutex
	session *Session
	region  string
	gone    error // no credentials or no answer: each further secret would wait as long, for the same
}

// Parameter returns a value of Parameter Store, by name or ARN.
func (s *Stores) Parameter(ctx context.Context, name string) (string, error) {
	return s.read(ctx, name, (*Session).Parameter)
}

// Secret returns a value of Secrets Manager, by name or ARN, with or without #key.
func (s *Stores) Secret(ctx context.Context, name string) (string, error) {
	return s.read(ctx, name, (*Session).Secret)
}

type reading func(s *Session, ctx context.Context, region, name string) (string, error)

func (s *Stores) read(ctx context.Context, name string, read reading) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.session == nil && s.gone == nil {
		s.session, s.gone = Open(ctx, s.Defaults().Options)
	}
	if s.gone != nil {
		return "", s.gone
	}
	region, _ := ParseARN(name)
	if region == "" && s.region == "" {
		if s.region, s.gone = s.session.home(ctx, s.Defaults()); s.gone != nil {
			return "", s.gone
		}
	}
	if region == "" {
		region = s.region
	}
	value, err := read(s.session, ctx, region, name)
	if _, silent := errors.AsType[*Unanswered](err); silent || errors.Is(err, ErrNoCredentials) {
		s.gone = err
	}
	return value, err
}

// home returns the region for names that have none. The inventory's secrets are in its regions, so
// an operator's default region counts only if it is one of them.
func (s *Session) home(ctx context.Context, d Defaults) (string, error) {
	if d.OnInstance && len(d.Regions) > 0 {
		me, err := s.Identity(ctx)
		return me.Region, err
	}
	if len(d.Regions) > 0 && !slices.Contains(d.Regions, s.config.Region) {
		return d.Regions[0], nil
	}
	return s.Region(ctx)
}

// ParseARN returns the region and the resource of an ARN. A plain name has no region.
func ParseARN(name string) (region, resource string) {
	const fields = 6 // arn:partition:service:region:account:resource
	if parts := strings.SplitN(name, ":", fields); len(parts) == fields && parts[0] == "arn" {
		return parts[3], parts[5]
	}
	return "", name
}
