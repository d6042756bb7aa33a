<?php
function request() {
    SETTINGS
    $insert = $pdo->prepare("INSERT INTO orders (client) VALUES (?) RETURNING id");
    $insert->execute(["pdo"]);
    $select = $pdo->prepare("SELECT * FROM orders WHERE id = ?");
    $select->execute([$insert->fetchColumn()]);
    return $select->fetch() ? "ok" : "failed: no row";
}

for (; !file_exists("stop"); usleep(200000)) {
    try {
        echo request(), "\n";
    } catch (PDOException $error) {
        echo "failed: ", $error->getMessage(), "\n";
    }
}
