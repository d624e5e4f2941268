shop: [shop.example.org]
