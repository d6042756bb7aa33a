package postgres

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// quotesElements reports whether a setting is a list of names, which PostgreSQL quotes one by one.
func quotesElements(name string) bool {
	return slices.Contains([]string{
		"search_path", "temp_tablespaces", "session_preload_libraries", "local_preload_libraries",
		"shared_preload_libraries", "oauth_validator_libraries", approvedPlugins,
	}, name)
}

// takesList reports whether a setting's value is a list with commas. Only an extension knows that of its own.
func takesList(name string) bool {
	return quotesElements(name) || strings.Contains(name, ".") || slices.Contains([]string{
		"createrole_self_grant", "datestyle", "debug_io_direct", "log_connections", "log_destination",
		"restrict_nonsystem_relation_kind", "synchronized_standby_slots", "wal_consistency_checking",
	}, name)
}

// valueText is a setting's value as PostgreSQL reads it, also where the inventory has a list.
func valueText(name string, value any) (string, error) {
	list, isList := value.([]any)
	if !isList {
		return settingText(value)
	}
	if name = strings.ToLower(name); !takesList(name) {
		return "", errors.New("a setting is one value (text, number or true/false), unless PostgreSQL takes a list for it")
	}
	var texts []string
	for _, element := range list {
		text, err := settingText(element)
		if err != nil {
			return "", err
		}
		if text == "" {
			return "", errors.New("the list has an empty element: remove it")
		}
		if quotesElements(name) {
			text = quotedElement(text)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ","), nil
}

// bareElement needs no quotes, or has them. Without them PostgreSQL folds capitals.
var bareElement = regexp.MustCompile(`^([a-z0-9_]+|"([^"]|"")+")$`)

func quotedElement(text string) string {
	if bareElement.MatchString(text) {
		return text
	}
	return `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
}
