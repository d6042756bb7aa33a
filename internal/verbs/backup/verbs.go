// Package backup holds the verbs that make and look after backups.
package backup

import "github.com/pgrun/pgrun/internal/verbs/verb"

// Verbs lists the verbs of this package.
func Verbs() []verb.Verb { return nil }
