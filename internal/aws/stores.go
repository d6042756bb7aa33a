package aws

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Defaults select the identity and region used to read secrets.
type Defaults struct {
	Options
	Regions    []string // the inventory's regions, in order
	OnInstance bool     // pgrun runs on a host of the inventory, and reads secrets from that host's region
}

// Stores reads secrets for one run. It opens its AWS session when the first secret is needed.
type Stores struct {
	Defaults func() Defaults

	mu       sync.Mutex
	session  *Session
	region   string
	fatalErr error // missing credentials; cached so that later reads fail without waiting
}

// Parameter returns a value of Parameter Store, by name or ARN.
func (s *Stores) Parameter(ctx context.Context, name string) (string, error) {
	return s.read(ctx, store{SSM(), (*Session).Parameter}, name)
}

// Secret returns a secret from Secrets Manager, by name or ARN. The suffix #key selects one value of a JSON secret.
func (s *Stores) Secret(ctx context.Context, name string) (string, error) {
	return s.read(ctx, store{SecretsManager(), (*Session).Secret}, name)
}

// store is a service that keeps secrets.
type store struct {
	Service
	read func(s *Session, ctx context.Context, region, name string) (string, error)
}

func (s *Stores) read(ctx context.Context, from store, name string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defaults := s.Defaults()
	if s.session == nil && s.fatalErr == nil {
		defaults.Region, defaults.Fallbacks = cmp.Or(defaults.Region, cmp.Or(defaults.Regions...)), defaults.Regions
		s.session, s.fatalErr = Open(ctx, defaults.Options)
	}
	named, _ := ParseARN(name)
	if named == "" && s.region == "" && s.fatalErr == nil {
		s.region, s.fatalErr = s.session.defaultRegion(ctx, defaults)
	}
	if s.fatalErr != nil {
		return "", s.fatalErr
	}
	regions := withFirst(cmp.Or(named, s.region), defaults.Regions)
	// Secrets Manager's replicas differ only in the region of their ARN. A parameter has no replicas.
	if named != "" && from.Service == SSM() {
		regions = regions[:1]
	}
	value, err := s.readInAny(ctx, from, name, regions)
	if errors.Is(err, ErrNoCredentials) {
		s.fatalErr = err
	}
	return value, err
}

// readInAny reads a secret in the first region. Only during an outage there does it look for a copy in the others.
func (s *Stores) readInAny(ctx context.Context, from store, name string, regions []string) (string, error) {
	value, outage := s.readIn(ctx, from, name, regions[0], len(regions) > 1)
	if !IsOutage(outage) || len(regions) == 1 {
		return value, outage
	}
	for _, region := range regions[1:] {
		value, err := s.readIn(ctx, from, name, region, true)
		switch {
		case err == nil:
			s.session.outages.reportOnce(s.session.outages.Warn, fmt.Sprintf("secrets are read in %s, because %s is "+
				"unavailable: %v", region, regions[0], outage))
			return value, nil
		case IsOutage(err): // with two regions gone, this machine's network is the likelier cause
			return "", fmt.Errorf("%w; %w", outage, err)
		case !errors.Is(err, ErrNoParameter) && !errors.Is(err, errNoSecret):
			return "", fmt.Errorf("%s is unavailable, and %w", regions[0], err)
		}
	}
	return "", fmt.Errorf("%s is unavailable, and no other region of the inventory has %s: replace it by !file with "+
		"your own copy of the secret (%w)", regions[0], name, outage)
}

func (s *Stores) readIn(ctx context.Context, from store, name, region string, hasFallback bool) (string, error) {
	session, outages := s.session, s.session.outages
	if err := outages.findFailure(from.Service, region); err != nil {
		return "", err
	}
	switch {
	case hasFallback && outages.hasFailureIn(region):
		session = session.WithPatience(suspectTimeout)
	case hasFallback:
		session = session.WithPatience(secretTimeout)
	}
	if named, _ := ParseARN(name); named != "" {
		name = strings.Replace(name, ":"+named+":", ":"+region+":", 1)
	}
	value, err := from.read(session, ctx, region, name)
	if IsOutage(err) {
		outages.Add(from.Service, region, err)
	}
	return value, err
}

// defaultRegion returns the AWS region for a secret whose name specifies none. That is the operator's default region if
// the inventory uses it, and otherwise the inventory's first region.
func (s *Session) defaultRegion(ctx context.Context, d Defaults) (string, error) {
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

// Object is the location of an object in S3.
type Object struct{ Bucket, Key string }

// Keys are limited to characters that need no escaping in a URL, a shell or a unit file.
var objectURL = regexp.MustCompile(`^s3://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])/([A-Za-z0-9_.-][A-Za-z0-9_./-]*)$`)

// ParseObject reads s3://bucket/key.
func ParseObject(url string) (Object, error) {
	parts := objectURL.FindStringSubmatch(url)
	if parts == nil {
		return Object{}, fmt.Errorf("%q is not s3://BUCKET/KEY (KEY may contain only letters, digits and \"._-/\")", url)
	}
	return Object{Bucket: parts[1], Key: parts[2]}, nil
}

func (o Object) String() string { return "s3://" + o.Bucket + "/" + o.Key }

// Get returns the content of an object. It tries the given region first, then the bucket's region if S3 reports a
// different one.
func (s *Session) Get(ctx context.Context, o Object, region string) ([]byte, error) {
	content, err := s.getObject(ctx, o, region)
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.bucketRegion != "" && refusal.bucketRegion != region {
		return s.getObject(ctx, o, refusal.bucketRegion)
	}
	return content, err
}

// getObject downloads an S3 object. It uses a path-style URL, which also works for bucket names with dots.
func (s *Session) getObject(ctx context.Context, o Object, region string) ([]byte, error) {
	service := Service{name: "s3", id: "S3"}
	return s.sendWithRetry(ctx, request{
		Call:   Call{Service: service, Region: region, Action: "GetObject", Resource: o.String()},
		method: http.MethodGet, url: s.endpointURL(service, region) + "/" + o.Bucket + "/" + o.Key, header: http.Header{},
	})
}

// Secret returns the current value of a secret in Secrets Manager. NAME#key selects one value of a JSON secret.
func (s *Session) Secret(ctx context.Context, region, reference string) (string, error) {
	type input struct {
		ID string `json:"SecretId"`
	}
	type answer struct{ SecretString *string }
	name, key, keyed := strings.Cut(reference, "#")
	call := Call{Service: SecretsManager(), Region: region, Action: "GetSecretValue", Resource: name}
	got, err := JSON[answer](ctx, s, call, input{ID: name})
	switch {
	case Code(err) == "ResourceNotFoundException":
		return "", noSuchSecret(name, region)
	case err != nil:
		return "", err
	case got.SecretString == nil:
		return "", fmt.Errorf("the secret %s is binary: store it as text (SecretString)", name)
	case !keyed:
		return *got.SecretString, nil
	}
	return jsonStringField(name, *got.SecretString, key)
}

var errNoSecret = errors.New("no such secret")

func noSuchSecret(name, region string) error {
	advice := ""
	if named, _ := ParseARN(name); named == "" {
		advice = "; if it is in another region, name it by its ARN"
	}
	return fmt.Errorf("%s in %s: Secrets Manager has %w, or it has no value yet%s", name, region, errNoSecret, advice)
}

// jsonStringField returns a string value of a JSON object. It discards decoder errors, which could reveal part of the
// secret.
func jsonStringField(name, object, key string) (string, error) {
	var values map[string]json.RawMessage
	if json.Unmarshal([]byte(object), &values) != nil {
		return "", fmt.Errorf("the secret %s is not a JSON object: omit #%s to use the whole value", name, key)
	}
	value, ok := values[key]
	if !ok {
		return "", fmt.Errorf("the JSON of the secret %s has no key %q", name, key)
	}
	var text string
	if json.Unmarshal(value, &text) != nil {
		return "", fmt.Errorf("the key %q of the secret %s is not a string: put its value in quotes", key, name)
	}
	return text, nil
}

// ErrNoParameter means that Parameter Store has no parameter of that name.
var ErrNoParameter = errors.New("there is no such parameter")

// Parameter returns a value of Parameter Store, decrypted.
func (s *Session) Parameter(ctx context.Context, region, name string) (string, error) {
	type input struct {
		Name           string
		WithDecryption bool
	}
	type answer struct{ Parameter struct{ Value string } }
	call := Call{Service: SSM(), Region: region, Action: "GetParameter", Resource: name}
	got, err := JSON[answer](ctx, s, call, input{Name: name, WithDecryption: true})
	if Code(err) == "ParameterNotFound" {
		return "", fmt.Errorf("%s in %s: %w; run pgrun put-secrets to store it in Parameter Store", name, region,
			ErrNoParameter)
	}
	return got.Parameter.Value, err
}

// PutParameter writes a SecureString parameter. If overwrite is false, AWS rejects the call when the parameter already
// exists.
func (s *Session) PutParameter(ctx context.Context, region, name, value string, overwrite bool) error {
	type input struct {
		Name, Value, Type string
		Overwrite         bool
	}
	call := Call{Service: SSM(), Region: region, Action: "PutParameter", Resource: name}
	_, err := JSON[struct{}](ctx, s, call, input{Name: name, Value: value, Type: "SecureString", Overwrite: overwrite})
	return err
}
