require "active_record"
require "yaml"

ActiveRecord::Base.establish_connection(YAML.load(<<'YAML')["production"])
SETTINGS
YAML

class Order < ActiveRecord::Base; end

class AddNote < ActiveRecord::Migration[7.2]
  def change = add_column(:orders, :note, :text)
end

if ARGV.include?("migrate")
  pool = ActiveRecord::Base.connection_pool
  ActiveRecord::Migrator.new(:up, [AddNote.new("AddNote", 1)], pool.schema_migration, pool.internal_metadata).migrate
  exit
end
$stdout.sync = true
until File.exist?("stop")
  begin
    Order.find(Order.create!(client: "rails").id)
    puts "ok"
  rescue => error
    puts "failed: #{error.inspect}"
  end
  sleep 0.2
end
