{name: main, port: 5432, mem: 1000, "on": true, names: [a, b, c], nums: [3, 1, 2], text: "a\n\nb\n",
  conf: {z: x, b: 1.5, a: false}, result: {changed: true, failed: false},
  day: 2024-02-28, moment: 2024-02-28T10:00:00Z,
  users: [{name: bo, age: 40, db: app, roles: [r, w]}, {name: al, age: 30}]}
