// Package config decodes YAML into Go values, and tracks positions so that errors can point to the right line.
//
//	var files config.Files
//	var problems config.Problems
//	host := files.Load("db1.yml", &problems)
//	section := Section{TTL: 30}
//	config.Decode(&files, host, &section, "patroni", &problems)
//	if err := problems.Err(); err != nil { // all of them, with excerpts
//
// # Files
//
// Files reads YAML files and records which file each node came from. It rejects files that are not regular, exceed 4
// MiB or 500,000 values, or are not UTF-8. It also rejects multiple documents, unknown tags, duplicate keys, more than
// 100 levels of nesting, and aliases that expand too much. It resolves aliases and merge keys, so no other code has to
// handle them.
//
// # Decoding
//
// Decode walks the Go type itself, because yaml.v3 is only strict at the top level. Every unknown key, wrong type and
// out-of-range value is reported with its position, the closest known key and a fix. null keeps the default.
// A value cut short by a comma, as in {search_path: a,b}, is reported too.
//
// # Secrets
//
// A Secret prints as ***. The file contains either its value or its source: !env NAME, !file path, !command [argv], and
// with Stores also !ssm NAME or !secretsmanager NAME. Decode only checks the syntax of a source. Resolve fetches it
// once, just before the section is sent, and Encode writes the text that DecodeText reads on the host. SecretsIn
// collects the values that must be hidden in output, including their escaped and encoded forms.
//
// With a Vault, Files decrypts ansible-vault data: whole files, and !vault values, which count as secret sources.
// Problems never show a value from an encrypted file.
//
// A Text is a non-secret string that may also come from a file (!file path), which Decode reads. A Command is a program
// that the controller runs for a role, for example to sign certificates.
package config
