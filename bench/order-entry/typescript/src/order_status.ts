import { query } from "#onebox";
import { OrderStatus } from "#schema";
import { findCustomer, notFound } from "./customers.ts";

query(OrderStatus, (reader, request) => {
  const { warehouse, district } = request;
  const found = findCustomer(reader, [warehouse, district], request.customer, request.last);
  const { id: customer, first, middle, last, balance } = found;
  const orders = reader.orders.byWarehouseDistrictCustomer(warehouse, district, customer);
  const { id: orderId, entered, carrier } = orders.reverse().next().value ?? notFound("order");
  const lines = reader.lines.byWarehouseDistrictOrderId(warehouse, district, orderId).toArray();
  return { customer, first, middle, last, balance, orderId, entered, carrier, lines };
});
