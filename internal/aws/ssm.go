package aws

import (
	"context"
	"errors"
	"fmt"
)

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
