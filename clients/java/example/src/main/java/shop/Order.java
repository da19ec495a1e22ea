package shop;

record Order(long id) {}
