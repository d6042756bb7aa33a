package consult

import (
	"context"
	"testing"
)

const counts Query[int] = "counts"

func TestAskingWithoutAControllerFails(t *testing.T) {
	if _, err := counts.Ask(t.Context(), nil); err == nil {
		t.Error("a gate would take that for a lack of objections")
	}
}

func TestAnAnswerOfAnotherTypeFails(t *testing.T) {
	c := Fake(func(context.Context, Request) ([]Answer[string], error) { return []Answer[string]{{Value: "x"}}, nil })
	if answers, err := counts.Ask(t.Context(), c); err == nil {
		t.Errorf("got %v", answers)
	}
}
