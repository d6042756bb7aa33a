package aws

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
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

// Object is the place of an object in S3.
type Object struct{ Bucket, Key string }

// A key is limited to what needs no escaping in a URL, a shell or a unit file.
var objectURL = regexp.MustCompile(`^s3://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])/([A-Za-z0-9_.-][A-Za-z0-9_./-]*)$`)

// ParseObject reads s3://bucket/key.
func ParseObject(url string) (Object, error) {
	parts := objectURL.FindStringSubmatch(url)
	if parts == nil {
		return Object{}, fmt.Errorf("%q is not s3://BUCKET/KEY, with letters, digits and . _ - / in the key", url)
	}
	return Object{Bucket: parts[1], Key: parts[2]}, nil
}

func (o Object) String() string { return "s3://" + o.Bucket + "/" + o.Key }

// Get returns the content of an object. It asks in one region, and then in the one that S3 names.
func (s *Session) Get(ctx context.Context, o Object, region string) ([]byte, error) {
	content, err := s.get(ctx, o, region)
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.bucketRegion != "" && refusal.bucketRegion != region {
		return s.get(ctx, o, refusal.bucketRegion)
	}
	return content, err
}

// get has the bucket in the path, which works for a name with dots too.
func (s *Session) get(ctx context.Context, o Object, region string) ([]byte, error) {
	service := Service{name: "s3", id: "S3"}
	return s.send(ctx, request{
		Call:   Call{Service: service, Region: region, Action: "GetObject", Resource: o.String()},
		method: http.MethodGet, url: s.endpoint(service, region) + "/" + o.Bucket + "/" + o.Key, header: http.Header{},
	})
}

// Secret returns the current value of a secret in Secrets Manager. NAME#key is a value in its JSON.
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
	return textAt(name, *got.SecretString, key)
}

func noSuchSecret(name, region string) error {
	advice := ""
	if named, _ := ParseARN(name); named == "" {
		advice = "; if it is in another region, name it by its ARN"
	}
	return fmt.Errorf("%s in %s: Secrets Manager has no such secret, or it has no value yet%s", name, region, advice)
}

// textAt returns a value of a JSON object. It drops the decoder's errors, which could show a part of the secret.
func textAt(name, object, key string) (string, error) {
	var values map[string]json.RawMessage
	if json.Unmarshal([]byte(object), &values) != nil {
		return "", fmt.Errorf("the secret %s is no JSON object: leave out #%s to take all of it", name, key)
	}
	value, ok := values[key]
	if !ok {
		return "", fmt.Errorf("the JSON of the secret %s has no key %q", name, key)
	}
	var text string
	if json.Unmarshal(value, &text) != nil {
		return "", fmt.Errorf("the key %q of the secret %s is no text: put its value in quotes", key, name)
	}
	return text, nil
}

// ErrNoParameter is the cause where Parameter Store has no such name.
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
		return "", fmt.Errorf("%s in %s: %w: pgrun put-secrets puts it into Parameter Store", name, region, ErrNoParameter)
	}
	return got.Parameter.Value, err
}

// PutParameter writes a SecureString. Without overwrite, AWS refuses a name that exists.
func (s *Session) PutParameter(ctx context.Context, region, name, value string, overwrite bool) error {
	type input struct {
		Name, Value, Type string
		Overwrite         bool
	}
	call := Call{Service: SSM(), Region: region, Action: "PutParameter", Resource: name}
	_, err := JSON[struct{}](ctx, s, call, input{Name: name, Value: value, Type: "SecureString", Overwrite: overwrite})
	return err
}
