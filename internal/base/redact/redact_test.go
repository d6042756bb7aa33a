package redact

import "testing"

func TestTheNameOfAStoredSecretIsNoSecret(t *testing.T) {
	for line, reveals := range map[string]bool{
		"password: !ssm /pgrun/main/superuser_password":                                     false,
		"password: !secretsmanager 'prod/db#password'":                                      false,
		"ca_key: !secretsmanager arn:aws:secretsmanager:eu-west-1:123456789012:secret:ca-1": false,
		"{ca_key: !ssm /pgrun/ca, password: correct-horse}":                                 true,
	} {
		if (Revealing([]byte(line)) > 0) != reveals {
			t.Errorf("%s: want %t", line, reveals)
		}
	}
}
