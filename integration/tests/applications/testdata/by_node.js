const fs = require("fs");
const pg = require("pg");

SETTINGS

(async () => {
  while (!fs.existsSync("stop")) {
    try {
      const added = await pool.query("INSERT INTO orders (client) VALUES ($1) RETURNING id", ["node"]);
      const found = await pool.query("SELECT * FROM orders WHERE id = $1", [added.rows[0].id]);
      console.log(found.rowCount === 1 ? "ok" : "failed: no row");
    } catch (error) {
      console.log("failed:", error.message);
    }
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
  await pool.end();
})();
