//go:build integration

package imports

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// columnType is a type with some values. Several are equal without being identical.
type columnType struct {
	name   string
	values []string
}

func listColumnTypes() []columnType {
	return []columnType{
		{"bigint", []string{"1", "-9223372036854775807"}}, {"text", []string{`E'a\tb\\'`, "''", `U&'\00E9'`}},
		{"text", []string{"(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 400) n)", "'short'"}},
		{"numeric", []string{"2.0", "2.00", "'NaN'"}}, {"numeric(8,2)", []string{"2", "2.5"}},
		{"float8", []string{"0", "'-0'", "'NaN'", "0.1::float8 + 0.2"}}, {"char(3)", []string{"'a'", "'a '"}},
		{"interval", []string{"'1 mon'", "'30 days'", "'-1 day +2 hours'"}}, {"citext", []string{"'Ann'", "'ann'"}},
		{"text COLLATE public.loose", []string{"'Bob'", "'bob'"}}, {"jsonb", []string{"'1.0'", "'1.00'", `'{"a": null}'`}},
		{"json", []string{`'{ "a" : 1}'`, "'[]'"}}, {"xml", []string{"'<a/>'", "'text <b/>'"}},
		{"point", []string{"'(1,2)'", "'(0,0)'"}}, {"int[]", []string{"'{1,NULL}'", "'[2:3]={1,2}'", "'{}'"}},
		{"public.mood", []string{"'calm'", "'busy'"}}, {"public.mood[]", []string{"'{calm}'", "'{busy,NULL}'"}},
		{"public.positive", []string{"1", "2"}}, {"public.pair", []string{"'(1.0,a)'", "'(1.00,a)'", "'(,)'"}},
		{"numrange", []string{"'[1.0,2)'", "'[1.00,2)'", "'empty'"}}, {"money", []string{"1.5", "'-3'"}},
		{"timestamptz", []string{"'infinity'", "'0044-03-15 BC'", "'2024-03-04 05:06:07.8+09'"}},
		{"timetz", []string{"'01:00+01'", "'00:00+00'"}}, {"tsvector", []string{"'a:1 b'", "''"}},
		{"bytea", []string{`'\x00ff'`, "''"}}, {"bit varying", []string{"B'101'", "B''"}},
		{"regclass", []string{"'pg_class'", "'public.pair'"}}, {"hstore", []string{"'a=>1'", "'a=>NULL'"}},
	}
}

const generatorPrelude = `CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE ROLE reader; SET ROLE app;
CREATE TYPE public.mood AS ENUM ('calm', 'busy'); CREATE TYPE public.pair AS (n numeric, t text);
CREATE DOMAIN public.positive AS int CHECK (VALUE > 0);
CREATE COLLATION public.loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE FUNCTION public.touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := NEW.n + 100; RETURN NEW; END';
`

// sample is a generated schema. PostgreSQL rejects some of its statements, as it would a user's.
type sample struct {
	*rand.Rand
	name       string
	statements []string
	tables     []*sampleTable
	// mayBeRefused is set if it has a feature that an import cannot carry.
	mayBeRefused bool
}

// sampleTable has the columns id, k and n, and others. Rows are written through it, and through its parts.
type sampleTable struct {
	name    string
	parts   []string
	columns []columnType // c0, c1 and so on
}

func (s *sample) add(format string, args ...string) {
	for i, arg := range args {
		format = strings.ReplaceAll(format, fmt.Sprint("$", i+1), arg)
	}
	s.statements = append(s.statements, strings.ReplaceAll(format, "$s", s.name)+";\n")
}

func (s *sample) pick(choices ...string) string { return choices[s.IntN(len(choices))] }

func generateSample(seed uint64) *sample {
	s := &sample{Rand: rand.New(rand.NewPCG(seed, 114)), name: fmt.Sprintf("s%04d", seed)}
	s.add("CREATE SCHEMA $s")
	for i := range 1 + s.IntN(2) {
		s.addTable(fmt.Sprintf(s.pick("%s.t%d", `%s."T %d"`), s.name, i))
	}
	s.statements = append(s.statements, s.write(6))
	for range s.IntN(5) {
		s.addFeature(s.tables[s.IntN(len(s.tables))])
	}
	return s
}

func (s *sample) addTable(name string) {
	t, types := &sampleTable{name: name}, listColumnTypes()
	columns := "id " + s.pick("int", "int", "serial", "int GENERATED ALWAYS AS IDENTITY") + ", k public.mood, n int"
	for i := range s.IntN(4) {
		t.columns = append(t.columns, types[s.IntN(len(types))])
		columns += fmt.Sprintf(", c%d %s", i, t.columns[i].name)
	}
	columns += s.pick("", "", "", ", g int GENERATED ALWAYS AS (n * 2) STORED")
	part := func(i int) string {
		t.parts = append(t.parts, fmt.Sprintf("%s.p%d_%d", s.name, len(s.tables), i))
		return t.parts[len(t.parts)-1]
	}
	keyed := []string{name}
	switch s.IntN(10) {
	case 0:
		s.add("CREATE UNLOGGED TABLE $1 ($2)", name, columns)
	case 1, 2:
		s.addPartitions(name, columns, part(0), part(1))
	case 3, 4:
		s.addHeirs(name, columns, part(0), part(1))
		keyed = append(keyed, t.parts...)
	default:
		s.add("CREATE TABLE $1 (gone int, $2); ALTER TABLE $1 DROP gone", name, columns)
	}
	key := s.pick("", "", "", "ADD PRIMARY KEY (id)", "ADD PRIMARY KEY (id)", "ADD PRIMARY KEY (k, id)",
		"ADD PRIMARY KEY (id) DEFERRABLE", "ADD UNIQUE (id)", "ALTER id SET NOT NULL, ADD UNIQUE (id) INCLUDE (n)",
		"ADD PRIMARY KEY (id, c0)", "ADD EXCLUDE (id WITH =)")
	for _, table := range keyed {
		s.add("ALTER TABLE $1 $2", table, key)
	}
	for _, table := range append(t.parts, name) {
		s.add("ALTER TABLE $1 REPLICA IDENTITY $2", table, s.pick("DEFAULT", "DEFAULT", "DEFAULT", "FULL", "NOTHING"))
	}
	s.tables = append(s.tables, t)
}

func (s *sample) addPartitions(name, columns, first, second string) {
	ways := [][3]string{{"RANGE (id)", "FOR VALUES FROM (0) TO (5)", "DEFAULT"},
		{"LIST (k)", "FOR VALUES IN ('calm')", "DEFAULT"},
		{"HASH (" + s.pick("id", "id", "id", "k") + ")", "FOR VALUES WITH (MODULUS 2, REMAINDER 0)",
			"FOR VALUES WITH (MODULUS 2, REMAINDER 1)"}}
	way := ways[s.IntN(len(ways))]
	s.mayBeRefused = s.mayBeRefused || way[0] == "HASH (k)"
	s.add("CREATE TABLE $1 ($2) PARTITION BY $3", name, columns, way[0])
	s.add("CREATE $4 TABLE $2 PARTITION OF $1 $3", name, first, way[1], s.pick("", "", "", "UNLOGGED"))
	s.add("CREATE TABLE $2 (LIKE $1 INCLUDING GENERATED); ALTER TABLE $2 DROP k, ADD k public.mood", name, second)
	s.add("ALTER TABLE $1 ATTACH PARTITION $2 $3", name, second, way[2])
}

// addHeirs gives the parent columns after it has got its children.
func (s *sample) addHeirs(name, columns, child, grandchild string) {
	s.add("CREATE TABLE $1 ($2)", name, columns)
	s.add("CREATE TABLE $2_other (extra text COLLATE \"C\" DEFAULT 'x', n int)", name, child)
	s.add("CREATE TABLE $2 ($3) INHERITS ($4)", name, child,
		s.pick("own int", "own int GENERATED ALWAYS AS (id + 1) STORED", "n int, own text NOT NULL DEFAULT 'o'"),
		s.pick(name, name, child+"_other, "+name))
	s.add("CREATE TABLE $2 (last int) INHERITS ($1)", child, grandchild)
	s.add("ALTER TABLE $1 ADD later $2", name,
		s.pick("int DEFAULT 7", "int GENERATED ALWAYS AS (id + 2) STORED", "text CHECK (later <> '')"))
	s.add("ALTER TABLE $1 ALTER later SET STORAGE $2", name, s.pick("PLAIN", "EXTERNAL"))
}

func (s *sample) addFeature(t *sampleTable) {
	carried := []string{
		"ALTER TABLE $1 ADD CHECK (n < 3) NOT VALID", "ALTER TABLE $1 ADD added text DEFAULT 'missing'",
		"ALTER TABLE $1 ADD FOREIGN KEY (n) REFERENCES $2 ON UPDATE CASCADE ON DELETE " + s.pick("CASCADE", "SET NULL") +
			s.pick("", " DEFERRABLE INITIALLY DEFERRED", " NOT VALID"),
		"UPDATE $1 SET n = NULL; ALTER TABLE $1 ADD FOREIGN KEY (n) REFERENCES $2 ON DELETE CASCADE",
		"UPDATE $1 SET n = NULL; ALTER TABLE $1 ADD FOREIGN KEY (n) REFERENCES $2; RESET ROLE; " +
			"ALTER TABLE $1 DISABLE TRIGGER ALL; SET ROLE app",
		"CREATE TRIGGER touch BEFORE UPDATE ON $1 FOR EACH ROW EXECUTE FUNCTION public.touch()",
		"CREATE RULE keep AS ON DELETE TO $1 WHERE OLD.id = 1 DO INSTEAD NOTHING",
		"CREATE UNIQUE INDEX ON $1 ((id + 1)) WHERE n > 1", "CREATE INDEX ON $1 (c0)", "ALTER TABLE $1 ADD UNIQUE (c0)",
		"ALTER TABLE $1 ENABLE ROW LEVEL SECURITY; CREATE POLICY few ON $1 TO reader USING (n > 1)",
		"GRANT USAGE ON SCHEMA $s TO reader; GRANT SELECT (id), UPDATE (n) ON $1 TO reader WITH GRANT OPTION",
		"ALTER DEFAULT PRIVILEGES IN SCHEMA $s GRANT SELECT ON TABLES TO reader", "GRANT INSERT ON $1 TO PUBLIC",
		"CREATE MATERIALIZED VIEW $s.snapshot AS SELECT t.id, t.k FROM $1 t, (SELECT) one" + s.pick("", "", " WITH NO DATA"),
		"CREATE PUBLICATION $s FOR TABLE $1" + s.pick("", " WITH (publish = insert)"),
		"CREATE SEQUENCE $s.counter INCREMENT -3 CACHE 5; ALTER TABLE $1 ADD serial int DEFAULT nextval('$s.counter')",
	}
	refused := []string{
		"ALTER TABLE $1 ADD CHECK (current_user = 'app')", "ALTER TABLE $1 ADD tx xid8 DEFAULT pg_current_xact_id()",
		"CREATE DOMAIN $s.small AS int; ALTER TABLE $1 ADD small $s.small DEFAULT 9; " +
			"ALTER DOMAIN $s.small ADD CHECK (VALUE < 5) NOT VALID",
		"CREATE TRIGGER always BEFORE UPDATE ON $1 FOR EACH ROW EXECUTE FUNCTION public.touch(); " +
			"ALTER TABLE $1 ENABLE ALWAYS TRIGGER always",
		"REVOKE DELETE, SELECT ON $1 FROM app",
	}
	feature := s.pick(carried...)
	if s.IntN(15) == 0 {
		feature, s.mayBeRefused = s.pick(refused...), true
	}
	s.add(feature, t.name, s.tables[0].name)
}

// write returns statements that change rows.
func (s *sample) write(count int) string {
	var script strings.Builder
	for range count * len(s.tables) {
		t := s.tables[s.IntN(len(s.tables))]
		name, names := s.pick(append(t.parts, t.name, t.name)...), []string{"id", "k", "n"}
		// Few values give rows that are equal.
		values := []string{s.pick("1", "1", "2", "3", "6", "7"), s.pick("'calm'", "'busy'"),
			s.pick("1", "1", "2", "7", "NULL")}
		for i, c := range t.columns {
			names, values = append(names, fmt.Sprint("c", i)), append(values, s.pick(append(c.values, "NULL")...))
		}
		one := fmt.Sprintf(" WHERE (tableoid, ctid) = (SELECT tableoid, ctid FROM %s ORDER BY ctid DESC OFFSET %d LIMIT 1)",
			name, s.IntN(2))
		switch action, column := s.IntN(20), s.IntN(len(names)); {
		case action < 10:
			insert := "INSERT INTO " + name + " (" + strings.Join(names, ", ") + ") OVERRIDING SYSTEM VALUE VALUES ("
			script.WriteString(insert + strings.Join(values, ", ") + ");\n")
			if last := len(t.columns) - 1; last >= 0 {
				values[last+3] = s.pick(t.columns[last].values...)
			}
			script.WriteString(insert + strings.Join(values, ", ") + ")")
		case action < 14:
			script.WriteString("UPDATE " + name + " SET " + names[column] + " = " + values[column] + one)
		case action < 17:
			script.WriteString("DELETE FROM " + name + one)
		case action == 17:
			script.WriteString("UPDATE " + name + " SET id = 8 - id; INSERT INTO " + name + " (k) VALUES ('calm')")
		case action == 18:
			script.WriteString("TRUNCATE " + name + s.pick(" CASCADE", " RESTART IDENTITY CASCADE"))
		default:
			script.WriteString("REFRESH MATERIALIZED VIEW " + s.name + ".snapshot")
		}
		script.WriteString(";\n")
	}
	return script.String()
}
