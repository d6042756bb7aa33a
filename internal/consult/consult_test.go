package consult_test

import (
	"context"
	"testing"

	"github.com/pgrun/pgrun/internal/consult"
)

func TestWithoutAControllerEveryRequestFails(t *testing.T) {
	if _, err := consult.FromContext(t.Context()).Each(t.Context(), consult.NoPrimary, []string{"db1"}); err == nil {
		t.Error("the lack of a controller passed for a lack of objections")
	}
}

func TestAMissingAnswerIsAFailure(t *testing.T) {
	var c consult.Controller = func(context.Context, consult.Request) ([]consult.Answer, error) {
		return []consult.Answer{{Host: "db1", Refusal: "not asked for"}, {Host: "db2"}}, nil
	}
	answers, err := c.Each(t.Context(), consult.NoPrimary, []string{"db2", "db3"})
	if err != nil {
		t.Fatal(err)
	}
	if len(answers) != 2 || answers[0].Unknown != "" || answers[1].Host != "db3" || answers[1].Unknown == "" {
		t.Errorf("got %+v, want db2's answer and a failure of db3", answers)
	}
}
