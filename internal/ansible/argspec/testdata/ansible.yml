# The verdicts of ansible-core 2.19.11 on values of the option x.
- spec: {type: str}
  valid: [a, '', '5', '5.0', '1.5', 'yes', a=b, 10M, 0, 2, 1.0, 1.5, true, null, [], [a], {a: 1}]
  invalid: []
- spec: {type: path}
  valid: [a, '', '5', '5.0', '1.5', 'yes', a=b, 10M, 0, 2, 1.0, 1.5, true, null, [], [a], {a: 1}]
  invalid: []
- spec: {type: bool}
  valid: ['yes', 0, 1.0, true, null]
  invalid: [a, '', '5', '5.0', '1.5', a=b, 10M, 2, 1.5, [], [a], {a: 1}]
- spec: {type: int}
  valid: ['5', '5.0', 0, 2, 1.0, true, null]
  invalid: [a, '', '1.5', 'yes', a=b, 10M, 1.5, [], [a], {a: 1}]
- spec: {type: float}
  valid: ['5', '5.0', '1.5', 0, 2, 1.0, 1.5, true, null]
  invalid: [a, '', 'yes', a=b, 10M, [], [a], {a: 1}]
- spec: {type: list}
  valid: [a, '', '5', '5.0', '1.5', 'yes', a=b, 10M, 0, 2, 1.0, 1.5, true, null, [], [a]]
  invalid: [{a: 1}]
- spec: {type: dict}
  valid: [a=b, null, {a: 1}]
  invalid: [a, '', '5', '5.0', '1.5', 'yes', 10M, 0, 2, 1.0, 1.5, true, [], [a]]
- spec: {type: raw}
  valid: [a, '', '5', '5.0', '1.5', 'yes', a=b, 10M, 0, 2, 1.0, 1.5, true, null, [], [a], {a: 1}]
  invalid: []
- spec: {type: bytes}
  valid: ['5', '5.0', '1.5', 10M, 0, 2, 1.0, 1.5, null]
  invalid: [a, '', 'yes', a=b, true, [], [a], {a: 1}]
- spec: {type: json}
  valid: [a, '', '5', '5.0', '1.5', 'yes', a=b, 10M, null, [], [a], {a: 1}]
  invalid: [0, 2, 1.0, 1.5, true]
- spec: {type: str, required: true}
  valid: [null]
  invalid: []
- spec: {type: int, required: true}
  valid: []
  invalid: [null]
- spec: {type: list, required: true}
  valid: []
  invalid: [null]
- spec: {type: dict, required: true}
  valid: []
  invalid: [null]
- spec: {type: bool, required: true}
  valid: []
  invalid: [null]
- spec: {type: int, default: 1}
  valid: [3]
  invalid: [null]
- spec: {choices: [present, absent]}
  valid: [present]
  invalid: [presnt, null, [present], true]
- spec: {choices: ['yes', 'no', auto]}
  valid: [true, false, 'yes', auto]
  invalid: ['true']
- spec: {type: int, choices: [1, 2]}
  valid: [1, '2', 2.0]
  invalid: [3]
- spec: {type: bool, choices: [true]}
  valid: ['yes']
  invalid: [false]
- spec: {type: list, elements: int}
  valid: [[1, '2'], '1,2', 3]
  invalid: [[1, a], [null], [[1]]]
- spec: {type: list, elements: str, choices: [a, b]}
  valid: [[a], 'a,b', []]
  invalid: [[a, c]]
- spec: {type: list, elements: dict, options: {name: {required: true, aliases: [n]}, state: {choices: ['on', 'off'], default: 'on'},
      port: {type: int}}}
  valid: [[{name: a}], [{n: a, port: '5'}], [{name: a, port: null}]]
  invalid: [[{}], [{name: a, state: of}], [{name: a, prot: 1}], [a], {name: a}, [{name: a, state: null}]]
- spec: {type: dict, options: {in: {type: dict, options: {name: {required: true, aliases: [n]}, state: {choices: ['on',
              'off'], default: 'on'}, port: {type: int}}}}}
  valid: [{}, null, {in: null}, {in: {name: 1}}]
  invalid: [{in: {}}]
- spec: {type: dict, apply_defaults: true, options: {name: {required: true, aliases: [n]}, state: {choices: ['on', 'off'],
        default: 'on'}, port: {type: int}}}
  valid: [{name: a}]
  invalid: [null]
- spec: {type: list, options: {name: {required: true, aliases: [n]}, state: {choices: ['on', 'off'], default: 'on'}, port: {
        type: int}}}
  valid: [[{other: 1}]]
  invalid: []
- spec: {type: dict, options: {a: {}, b: {}, c: {default: 'on'}}, mutually_exclusive: [[a, b], [a, c]]}
  valid: [{}, {a: 1}, {b: 1}, {a: null}, {c: 'off'}]
  invalid: [{a: 1, b: 1}, {a: 1, b: null}]
- spec: {type: dict, options: {a: {}, b: {}, c: {default: 'on'}}, required_together: [[a, b]]}
  valid: [{}, {a: 1, b: 1}, {c: 'off'}, {a: 1, b: null}]
  invalid: [{a: 1}, {b: 1}, {a: null}]
- spec: {type: dict, options: {a: {}, b: {}, c: {default: 'on'}}, required_one_of: [[a, b]]}
  valid: [{a: 1}, {b: 1}, {a: 1, b: 1}, {a: null}, {a: 1, b: null}]
  invalid: [{}, {c: 'off'}]
- spec: {type: dict, options: {a: {}, b: {}, c: {default: 'on'}}, required_by: {a: b}}
  valid: [{}, {b: 1}, {a: 1, b: 1}, {a: null}, {c: 'off'}]
  invalid: [{a: 1}, {a: 1, b: null}]
- spec: {type: dict, options: {a: {}, b: {}, c: {default: 'on'}}, required_if: [[c, 'on', [a, b]]]}
  valid: [{a: 1, b: 1}, {c: 'off'}, {a: 1, b: null}]
  invalid: [{}, {a: 1}, {b: 1}, {a: null}]
- spec: {type: dict, options: {a: {}, b: {}, c: {default: 'on'}}, required_if: [[c, 'on', [a, b], true]]}
  valid: [{a: 1}, {b: 1}, {a: 1, b: 1}, {a: null}, {c: 'off'}, {a: 1, b: null}]
  invalid: [{}]
