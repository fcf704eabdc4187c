# Reads the tables through the models of Rails, and prints one line of JSON for each question.
require "active_record"
require "json"

ActiveRecord::Base.establish_connection(ARGV.fetch(0))

class Customer < ActiveRecord::Base
  self.primary_key = "id"
  has_many :events, foreign_key: "customer"
end

class Event < ActiveRecord::Base
  self.primary_key = "id"
end

march = Time.utc(2026, 3, 1)...Time.utc(2026, 4, 1)
[
  ActiveRecord::Base.connection.tables.sort,
  Event.columns.map { |column| [column.name, column.type, column.null] },
  Customer.order(:id).map(&:attributes),
  Customer.find("c1").events.order(ts: :desc).limit(3).map(&:attributes),
  Event.where(ts: march, paid: true).group(:meter).order(:meter).sum(:units),
  Event.where(customer: %w[c1 c2]).where.not(note: nil).distinct.count(:day),
  Customer.joins(:events).group(:plan).order(:plan).maximum(:price),
  Event.exists?(customer: "nobody"),
  Event.transaction { Event.find_each(batch_size: 500).count }
].each { |answer| puts JSON.generate(answer.as_json) }
